//! Implements `kubesup diff`: renders two versions of each workload as `kubesup run` does, and prints the resulting
//! action and the differences.

pub mod arguments;
mod cluster;
mod version;

use std::fmt::Write as _;

use kubesup_common::Hook;
use kubesup_lifecycle::action::{Action, Applied, required_action};
use kubesup_manifests::Objects;
use kubesup_render::package::problems::Problems;
use kubesup_render::revision::RenderedConfig;

use self::arguments::Arguments;
use self::version::Version;
use super::container::Image;
use super::inspect::{Inspected, load_manifests, print};
use crate::app::{self, ProcessEnv, StartError};

/// The exit status if anything changes, as in `kubectl diff`.
///
/// Not a limit: an exit status.
const EXIT_CHANGED: i32 = 1;

/// The lowest exit status for an error or a rejected change.
///
/// Not a limit: an exit status.
pub const EXIT_ERROR: i32 = 2;

/// Prints the effect of the manifests on each workload, and returns the exit status.
pub async fn diff(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    let Arguments { mut run, from } = arguments;
    let (mut before, after) = if from.is_empty() {
        Box::pin(cluster::versions(run, &process_env)).await?
    } else {
        let after = versions(&run, &process_env)?;
        run.manifests = from;
        (versions(&run, &process_env)?, after)
    };
    if before.is_empty() && after.is_empty() {
        return Err(StartError::Problems(vec![
            "cannot find a Pod or workload that uses kubesup: add its manifest with -f".to_owned(),
        ]));
    }
    let mut code = 0;
    for after in &after {
        let index = before.iter().position(|old| old.name() == after.name());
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

fn versions(run: &app::Arguments, process_env: &ProcessEnv) -> Result<Vec<Version>, StartError> {
    let (users, objects) = load(run, process_env)?;
    let version = |user| Version::new(user, objects.clone());
    Ok(users.into_iter().map(version).collect())
}

/// Returns the exit status for one container, and the action followed by its details and the differences.
fn compare(before: Option<&Version>, after: &Version) -> (i32, String) {
    let is_replaced = before.is_some_and(|before| after.replaces_pods_of(before));
    if !is_replaced && before.is_some_and(|before| before.has_same_inputs(after)) {
        return unchanged(after);
    }
    if let Err(problems) = &after.observed {
        return (EXIT_ERROR, described("rejected", problems));
    }
    let pod_action = match before {
        None => Some("start"),
        Some(_) => is_replaced.then_some("restart\n  Kubernetes replaces the Pods"),
    };
    if after.user.package.is_none() && after.user.program.image != Image::Unused {
        let hint = "cannot render the files: the image may contain a package; set --package DIR";
        let action = pod_action.unwrap_or("unknown");
        return (EXIT_CHANGED, described(action, &[hint]));
    }
    let new = match after.render() {
        Ok(new) => new,
        Err(problems) => return (EXIT_ERROR, described("rejected", &problems)),
    };
    let old = match before.map(Version::render).transpose() {
        Ok(old) => old,
        Err(problems) => {
            // The program runs with an even earlier revision, if it runs at all.
            let action = pod_action.unwrap_or("unknown");
            let text = format!("{action}\n  the edit replaces an invalid revision:");
            return (EXIT_CHANGED, described(&text, &problems));
        }
    };
    let action = if let (None, Some(old)) = (pod_action, &old) {
        let pending = old.settings.pending(new.settings);
        if !pending.is_empty() {
            return (EXIT_CHANGED, described("unknown", &pending));
        }
        let by = kubesup_service::reconfigure_kind(new.settings);
        let (old, new) = (&old.config, &new.config);
        match required_action(&started(old), &new.tracked, new.environment.digest(), by) {
            Action::None => return unchanged(after),
            Action::RenderOnly => "none",
            Action::Reconfigure => "reload",
            Action::Restart(_) => "restart",
        }
    } else {
        pod_action.unwrap_or_default()
    };
    let mut text = action.to_owned();
    if new.config.package.hooks.contains_key(&Hook::Check) {
        text.push_str("\n  the check hook did not run, and can still reject the change");
    }
    let text = format!("{text}\n{}", new.differences(old.as_ref()));
    (EXIT_CHANGED, text.trim_end_matches('\n').to_owned())
}

/// Returns the result for a container whose rendered files and environment do not change.
fn unchanged(version: &Version) -> (i32, String) {
    if version.watches_mounts() {
        let reason = "the container watches mounted files, which kubesup diff does not compare";
        (EXIT_CHANGED, described("unknown", &[reason]))
    } else {
        (0, "none".to_owned())
    }
}

/// Returns the state of a program that started with this configuration.
fn started(config: &RenderedConfig) -> Applied {
    let mut applied = Applied::default();
    applied.started(&config.tracked, config.environment.digest());
    applied
}

fn described(action: &str, details: &[impl AsRef<str>]) -> String {
    let mut text = action.to_owned();
    for line in details {
        // Writing to a `String` cannot fail.
        let _ = write!(text, "\n  {}", line.as_ref());
    }
    text
}
