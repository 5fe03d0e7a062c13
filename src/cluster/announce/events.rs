//! Writes Kubernetes Events. A repeated event updates the series of the existing Event.
//!
//! kube's `Recorder` is not used because it merges Events with the same reason into one series, which loses the second
//! message.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::{Event, EventSeries};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, info, warn};

use super::{Own, is_final, is_refused, within};
use crate::lease::is_forbidden;
use kubesup_os::clock;
use kubesup_service::announce::{Allowance, Note, Teller, Troubles};
use kubesup_service::snapshot::Snapshot;
use kubesup_state::rbac;

const CONTROLLER: &str = "kubesup.dev/kubesup";
/// Number of written Events that kubesup tracks to merge repeats into a series.
///
/// Rationale: limits memory use. A repeat of an evicted entry creates a new Event.
const REMEMBERED: usize = 100;

/// The name and repeat count of each written Event.
type Written = BTreeMap<Note, (String, i32)>;

/// Writes Events until they are disabled, the Pod is deleted or the snapshot channel closes.
///
/// Drops an Event that cannot be written, because the history also records it. After a 403, drops all Events for the
/// duration `forbidden`.
pub(super) async fn run(
    client: Client,
    own: Own,
    mut snapshots: watch::Receiver<Snapshot>,
    forbidden: Duration,
) {
    let mut denied: Option<Instant> = None;
    let begin = Instant::now();
    let (mut teller, mut allowance) = (Teller::default(), Allowance::default());
    let mut troubles = Troubles::default();
    let mut written = Written::new();
    let mut warned = false;
    loop {
        let may_write = denied.is_none_or(|denied| denied.elapsed() >= forbidden);
        let notes = {
            let snapshot = snapshots.borrow_and_update();
            let view = &snapshot.view;
            if view.start.as_ref().is_some_and(|start| !start.events) {
                return;
            }
            let mut notes = teller.notes(&snapshot.history);
            // The Pod can still change this setting until the startup settings are final.
            let settings = view.start.as_ref().or(view.settings.as_ref());
            if settings.is_some_and(|settings| !settings.events) {
                notes.clear();
            } else if may_write {
                notes.extend(troubles.notes(&snapshot));
            }
            notes
        };
        for note in notes {
            if denied.is_some_and(|denied| denied.elapsed() < forbidden) {
                continue;
            }
            if !allowance.take(begin.elapsed()) {
                debug!(reason = note.reason, "Event rate limit exceeded, dropping Event");
                continue;
            }
            let outcome = within(write(&client, &own, &mut written, &note)).await;
            if let Some(Err(error)) = &outcome
                && let Some(reason) = is_final(error, rbac::EVENTS)
            {
                if denied.replace(Instant::now()).is_none() {
                    info!(
                        "cannot write Events for this Pod: {}/{}: {reason}",
                        own.namespace, own.name
                    );
                }
                if !is_forbidden(error) {
                    return;
                }
                // Report persistent errors again when writes resume.
                troubles = Troubles::default();
                continue;
            }
            match outcome {
                Some(Ok(())) => {}
                Some(Err(error)) if is_refused(&error) && !warned => {
                    warned = true;
                    warn!(
                        reason = note.reason,
                        "the API server rejected an Event, dropping it (further failures are logged at debug \
                         level): {error}"
                    );
                }
                failed => debug!(error = ?failed, "cannot write Event, dropping it"),
            }
        }
        let again = denied.map(|denied| denied + forbidden);
        let again = again.filter(|again| *again > Instant::now());
        let news = tokio::select! {
            news = snapshots.changed() => news,
            () = sleep_until(again.unwrap_or(begin)), if again.is_some() => Ok(()),
        };
        if news.is_err() {
            return;
        }
    }
}

/// Creates an Event, or increments the count of its series.
///
/// # RBAC
///
/// rbac, opt-in: "events.k8s.io" events create,patch
async fn write(
    client: &Client,
    own: &Own,
    written: &mut Written,
    note: &Note,
) -> Result<(), kube::Error> {
    let api: Api<Event> = Api::namespaced(client.clone(), &own.namespace);
    let now = MicroTime(clock::wall());
    if let Some((name, count)) = written.get_mut(note) {
        *count = count.saturating_add(1);
        let series = EventSeries {
            count: *count,
            last_observed_time: now.clone(),
        };
        let patch = Patch::Merge(json!({"series": series}));
        let patched = api.patch(name, &PatchParams::default(), &patch).await;
        match patched {
            // The Event has expired, so create a new Event.
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            patched => return patched.map(drop),
        }
    }
    let made = api
        .create(&PostParams::default(), &event(own, note, now))
        .await?;
    if written.len() >= REMEMBERED {
        written.pop_first();
    }
    let name = made.metadata.name.unwrap_or_default();
    written.insert(note.clone(), (name, 1));
    Ok(())
}

fn event(own: &Own, note: &Note, now: MicroTime) -> Event {
    Event {
        metadata: ObjectMeta {
            generate_name: Some(format!("{}-", own.name)),
            namespace: Some(own.namespace.clone()),
            ..ObjectMeta::default()
        },
        action: Some("Supervise".to_owned()),
        event_time: Some(now),
        note: Some(note.text.clone()),
        reason: Some(note.reason.to_owned()),
        regarding: Some(ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("Pod".to_owned()),
            namespace: Some(own.namespace.clone()),
            name: Some(own.name.clone()),
            uid: Some(own.uid.clone()),
            field_path: own
                .container
                .as_ref()
                .map(|name| format!("spec.containers{{{name}}}")),
            ..ObjectReference::default()
        }),
        reporting_controller: Some(CONTROLLER.to_owned()),
        reporting_instance: Some(own.name.chars().take(128).collect()),
        type_: Some(if note.warning { "Warning" } else { "Normal" }.to_owned()),
        ..Event::default()
    }
}
