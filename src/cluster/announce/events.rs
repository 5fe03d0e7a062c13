//! Writes Kubernetes Events. A repeated event updates the series of the existing Event.
//!
//! kube's `Recorder` is not used because it merges Events with the same reason into one series, which loses the second
//! message. It also uses the group `events.k8s.io`, which a namespace's administrator may be unable to grant.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Event, EventSeries, ObjectReference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta, Time};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use kubesup_os::clock;
use kubesup_service::announce::{EventTracker, PodEvent, RateLimiter, WarningTracker};
use kubesup_service::snapshot::Snapshot;
use kubesup_state::rbac;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, info, warn};

use super::{LocalPod, is_final, is_rejected, with_timeout};
use crate::lease::is_forbidden;

const CONTROLLER: &str = "kubesup.dev/kubesup";
/// Number of written Events that kubesup tracks to merge repeats into a series.
///
/// A repeat of an evicted entry creates a new Event.
const TRACKED_EVENTS: usize = 100;

/// The name and repeat count of each written Event.
type WrittenEvents = BTreeMap<PodEvent, (String, i32)>;

/// Writes Events until they are disabled, the Pod is deleted or the snapshot channel closes.
///
/// Drops an Event that cannot be written, because the history also records it. After a 403, drops all Events for the
/// duration `forbidden`.
pub(super) async fn run(
    client: Client,
    local_pod: LocalPod,
    mut snapshots: watch::Receiver<Snapshot>,
    forbidden: Duration,
) {
    let mut denied: Option<Instant> = None;
    let begin = Instant::now();
    let (mut tracker, mut rate_limiter) = (EventTracker::default(), RateLimiter::default());
    let mut warnings = WarningTracker::default();
    let mut written = WrittenEvents::new();
    let mut warned = false;
    loop {
        let may_write = denied.is_none_or(|denied| denied.elapsed() >= forbidden);
        let pod_events = {
            let snapshot = snapshots.borrow_and_update();
            let view = &snapshot.observed;
            if view
                .startup_settings
                .as_ref()
                .is_some_and(|start| !start.events)
            {
                return;
            }
            let mut pod_events = tracker.events(&snapshot.history);
            pod_events.extend(tracker.rollout_events(&snapshot));
            // The Pod can still change this setting until the startup settings are final.
            let settings = view.startup_settings.as_ref().or(view.settings.as_ref());
            if settings.is_some_and(|settings| !settings.events) {
                pod_events.clear();
            } else if may_write {
                pod_events.extend(warnings.events(&snapshot));
            }
            pod_events.retain(|event| event.is_written_by(&snapshot));
            pod_events
        };
        for pod_event in pod_events {
            if denied.is_some_and(|denied| denied.elapsed() < forbidden) {
                continue;
            }
            if !rate_limiter.take(begin.elapsed()) {
                debug!(
                    reason = pod_event.reason,
                    "Event rate limit exceeded, dropping Event"
                );
                continue;
            }
            let outcome = with_timeout(write(&client, &local_pod, &mut written, &pod_event)).await;
            if let Some(Err(error)) = &outcome
                && let Some(reason) = is_final(error, rbac::EVENTS)
            {
                if denied.is_none() {
                    info!(
                        "cannot write Events for this Pod: {}/{}: {reason}",
                        local_pod.namespace, local_pod.name
                    );
                }
                denied = Some(Instant::now());
                if !is_forbidden(error) {
                    return;
                }
                // Report persistent errors again when writes resume.
                warnings = WarningTracker::default();
                continue;
            }
            match outcome {
                Some(Ok(())) => {}
                Some(Err(error)) if is_rejected(&error) && !warned => {
                    warned = true;
                    warn!(
                        reason = pod_event.reason,
                        "the API server rejected an Event, dropping it (further failures are logged at debug \
                         level): {error}"
                    );
                }
                failed => debug!(error = ?failed, "cannot write Event, dropping it"),
            }
        }
        let retry_at = denied.map(|denied| denied + forbidden);
        let retry_at = retry_at.filter(|retry_at| *retry_at > Instant::now());
        let change = tokio::select! {
            change = snapshots.changed() => change,
            () = sleep_until(retry_at.unwrap_or(begin)), if retry_at.is_some() => Ok(()),
        };
        if change.is_err() {
            return;
        }
    }
}

/// Creates an Event, or increments the count of its series.
///
/// # RBAC
///
/// rbac, opt-in: "" events create,patch
async fn write(
    client: &Client,
    local_pod: &LocalPod,
    written: &mut WrittenEvents,
    pod_event: &PodEvent,
) -> Result<(), kube::Error> {
    let api: Api<Event> = Api::namespaced(client.clone(), &local_pod.namespace);
    let now = MicroTime(clock::wall());
    if let Some((name, count)) = written.get_mut(pod_event) {
        *count = count.saturating_add(1);
        let series = EventSeries {
            count: Some(*count),
            last_observed_time: Some(now.clone()),
        };
        let patch =
            Patch::Merge(json!({"series": series, "count": *count, "lastTimestamp": Time(now.0)}));
        let patched = api.patch(name, &PatchParams::default(), &patch).await;
        match patched {
            // The Event has expired, so create a new Event.
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            patched => return patched.map(drop),
        }
    }
    let created = api
        .create(&PostParams::default(), &event(local_pod, pod_event, now))
        .await?;
    if written.len() >= TRACKED_EVENTS {
        written.pop_first();
    }
    let name = created.metadata.name.unwrap_or_default();
    written.insert(pod_event.clone(), (name, 1));
    Ok(())
}

fn event(local_pod: &LocalPod, pod_event: &PodEvent, now: MicroTime) -> Event {
    Event {
        metadata: ObjectMeta {
            generate_name: Some(format!("{}-", local_pod.name)),
            namespace: Some(local_pod.namespace.clone()),
            ..ObjectMeta::default()
        },
        action: Some("Supervise".to_owned()),
        // kubectl sorts Events by these older fields.
        count: Some(1),
        first_timestamp: Some(Time(now.0)),
        last_timestamp: Some(Time(now.0)),
        event_time: Some(now),
        message: Some(pod_event.text.clone()),
        reason: Some(pod_event.reason.to_owned()),
        involved_object: ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("Pod".to_owned()),
            namespace: Some(local_pod.namespace.clone()),
            name: Some(local_pod.name.clone()),
            uid: Some(local_pod.uid.clone()),
            field_path: local_pod
                .container
                .as_ref()
                .map(|name| format!("spec.containers{{{name}}}")),
            ..ObjectReference::default()
        },
        reporting_component: Some(CONTROLLER.to_owned()),
        reporting_instance: Some(local_pod.name.chars().take(128).collect()),
        type_: Some(
            if pod_event.warning {
                "Warning"
            } else {
                "Normal"
            }
            .to_owned(),
        ),
        ..Event::default()
    }
}
