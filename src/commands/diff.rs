//! Implements `kubesup diff`: renders two versions of each workload as `kubesup run` does, and prints the resulting
//! action and the differences.
//!
//! The action is `none` only if the inputs are equal, or if nothing that kubesup lacks can hide a difference.

pub mod arguments;
mod cluster;
mod version;
mod watched;

use std::fmt::Write as _;
use std::path::PathBuf;

use kubesup_lifecycle::action::{Action, Applied, required_action};
use kubesup_manifests::Objects;
use kubesup_render::package::problems::Problems;
use kubesup_render::revision::RenderedConfig;
use kubesup_settings::Hook;
use kubesup_settings::private::Audience;

use self::arguments::Arguments;
use self::version::Version;
use super::inspect::{Inspected, load_manifests, print};
use crate::app::{self, ProcessEnv, StartError};

/// The exit status if anything changes, as in `kubectl diff`.
const EXIT_CHANGED: i32 = 1;

/// The lowest exit status for an error or a rejected change.
pub const EXIT_ERROR: i32 = 2;

/// Prints the effect of the manifests on each workload, and returns the exit status.
pub async fn diff(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    let Arguments { run, from } = arguments;
    let (mut before, after) = if from.is_empty() {
        Box::pin(cluster::versions(run, &process_env)).await?
    } else {
        local_versions(run, from, &process_env)?
    };
    // Empty input usually means that the command before a pipe failed.
    if after.is_empty() {
        return Err(StartError::Problems(vec![
            "cannot find a Pod or workload that uses kubesup in the new manifests: add its manifest with -f"
                .to_owned(),
        ]));
    }
    let mut code = 0;
    for after in &after {
        let index = before.iter().position(|old| old.is_same_container(after));
        let before = index.map(|index| before.remove(index));
        let (status, text) = compare(before.as_ref(), after);
        print(&format!("{}: {text}\n", after.name()))?;
        code = code.max(status);
    }
    for removed in &before {
        print(&format!("{}: stop\n", removed.name()))?;
        code = code.max(EXIT_CHANGED);
    }
    Ok(code)
}

/// Returns the containers that use kubesup, and all objects in the manifests.
fn load(
    run: &app::Arguments,
    process_env: &ProcessEnv,
) -> Result<(Vec<Inspected>, Objects), StartError> {
    let loaded = load_manifests(run, process_env)?;
    if loaded.errors.is_empty() {
        Ok((loaded.users.unwrap_or_default(), loaded.objects))
    } else {
        let lines = Problems::of(loaded.errors).into_lines();
        Err(StartError::Problems(lines))
    }
}

/// Returns the workloads of `--from` and of the new manifests.
fn local_versions(
    mut run: app::Arguments,
    from: Vec<PathBuf>,
    process_env: &ProcessEnv,
) -> Result<(Vec<Version>, Vec<Version>), StartError> {
    let new = load(&run, process_env)?;
    run.manifests = from;
    let old = load(&run, process_env)?;
    let secrets = [old.1.secrets.as_slice(), new.1.secrets.as_slice()].concat();
    let versions = |(users, objects): (Vec<Inspected>, Objects)| {
        let version = |user| Version::with_placeholders(user, objects.clone(), &secrets);
        users.into_iter().map(version).collect()
    };
    Ok((versions(old), versions(new)))
}

/// Returns the exit status for one container, and the action followed by its details and the differences.
fn compare(before: Option<&Version>, after: &Version) -> (i32, String) {
    let warnings = after.warnings(before);
    let result = |status, action: &str, details: &[String]| {
        let mut text = action.to_owned();
        for line in details.iter().chain(&warnings).chain(&after.assumptions) {
            // Writing to a `String` cannot fail.
            let _ = write!(text, "\n  {}", Audience::Trusted.view(line));
        }
        (status, text)
    };
    let observed = match (&after.observed, before.map(|before| &before.observed)) {
        (Ok(observed), _) => observed,
        (Err(problems), Some(Err(_))) => {
            let action = "unknown\n  cannot compare the versions, because both are invalid; the new version has these errors:";
            return result(EXIT_ERROR, action, problems);
        }
        (Err(problems), _) => return result(EXIT_ERROR, "rejected", problems),
    };
    let pod_action = match before {
        None => Some("start"),
        Some(before) => after
            .replaces_pods_of(before)
            .then_some("restart\n  the Pod template changes, so only new Pods get the change"),
    };
    let unchanged = || {
        if watched::sources(&after.user).is_none() {
            let action = "unknown\n  the container watches mounted files, which kubesup diff does not compare";
            result(EXIT_CHANGED, action, &[])
        } else {
            result(0, "none", &[])
        }
    };
    if pod_action.is_none() && before.is_some_and(|before| before.has_same_inputs(after)) {
        return unchanged();
    }
    let unpredicted = pod_action.unwrap_or("unknown");
    if after.lacks_package() {
        let hint = "cannot render the files: the image may contain a package; set --package DIR";
        return result(EXIT_CHANGED, unpredicted, &[hint.to_owned()]);
    }
    let new = match after.render() {
        Ok(new) => new,
        Err(problems) if after.assumptions.is_empty() || observed.is_malformed() => {
            return result(EXIT_ERROR, "rejected", &problems);
        }
        Err(problems) => {
            let action = "unknown\n  cannot render the files, possibly because of an assumption:";
            return result(EXIT_ERROR, action, &problems);
        }
    };
    let old = match before.map(Version::render).transpose() {
        Ok(old) => old,
        Err(problems) => {
            // The program runs with an even earlier revision, if it runs at all.
            let action = format!("{unpredicted}\n  cannot render the previous version:");
            return result(EXIT_CHANGED, &action, &problems);
        }
    };
    let mut details = Vec::new();
    let previous = before.and_then(|before| before.observed.as_ref().ok());
    let has_new_revision =
        previous.is_some_and(|previous| previous.revision() != observed.revision());
    if has_new_revision {
        details.push(format!("revision {}", observed.revision()));
    }
    let action = if let (None, Some(old)) = (pod_action, &old) {
        let pending = old.settings.pending(new.settings);
        if !pending.is_empty() {
            return result(EXIT_CHANGED, "unknown", &pending);
        }
        let by = kubesup_service::reconfigure_kind(new.settings);
        let (old, new) = (&old.config, &new.config);
        let is_partial = after.is_partial() || before.is_some_and(Version::is_partial);
        match required_action(&started(old), &new.tracked, new.environment.digest(), by) {
            Action::None if !is_partial => return unchanged(),
            _ if observed.is_task() => {
                "none\n  a running task ignores the edit, and the next run uses it"
            }
            Action::RenderOnly if !is_partial => "none",
            Action::None | Action::RenderOnly => {
                "unknown\n  the first Pod needs no action in this preview, but the result can depend on the member, \
                 the leader, a bind or a Secret"
            }
            Action::Reconfigure => "reload",
            Action::Restart(_) => "restart",
        }
    } else {
        unpredicted
    };
    if new.settings.check.is_some() {
        details.push("the check command did not run, and can still reject the change".to_owned());
    } else if new.config.package.hooks.contains_key(&Hook::Check) {
        details.push("the check did not run, and can still reject the change".to_owned());
    }
    if action == "reload" && has_new_revision && after.restarts_canary() {
        details.push(
            "the canary restarts its program instead, because a signal cannot confirm the reload"
                .to_owned(),
        );
    }
    let (status, text) = result(EXIT_CHANGED, action, &details);
    let text = format!("{text}\n{}", new.differences(old.as_ref()));
    (status, text.trim_end_matches('\n').to_owned())
}

/// Returns the state of a program that started with this configuration.
fn started(config: &RenderedConfig) -> Applied {
    let mut applied = Applied::default();
    applied.started(&config.tracked, config.environment.digest());
    applied
}
