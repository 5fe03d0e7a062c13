//! Resolves layers into [`Settings`].
//!
//! The highest layer that sets a key takes precedence. All errors are reported, each with the origin of the value.

mod program;
mod reader;
mod references;
mod serving;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::PathBuf;

use program::{command, count};
use reader::Reader;
use references::AcceptedReferences;

use super::layers::{Layer, Layers, Origin, Problem, ProblemKind, Value};
use super::rollout::max_unavailable;
use super::supervision::{
    HealthCheck, OnHealthFailure, Output, RemapExit, RewriteSignals, RunAs, SignalTarget,
};
use super::table::table;
use super::{
    BindingMode, Confirmation, Credentials, FileModes, Key, LinePattern, LogFormat, MaxUnavailable,
    MinMembers, OnConflict, OnExit, Reconfigure, RestartRules, RoleLabel, RolloutMode, Settings,
    Topology,
};

/// Resolves the layers, with the Pod's layer between `below_pod` and `above_pod`.
pub fn resolve(layers: &Layers, pod: Option<&Layer>) -> Result<Settings, Vec<Problem>> {
    let mut reader = Reader {
        values: merge(layers, pod),
        volumes: pod.map(|pod| &pod.volumes),
        problems: Vec::new(),
    };
    let settings = read(&mut reader);
    // This check requires the Pod's layer, because the Pod can specify the Service.
    if let (Some(pod), None) = (pod, &settings.service) {
        let features = [
            ("the leader topology", settings.topology == Topology::Leader),
            ("rollout: canary", settings.rollout == RolloutMode::Canary),
        ];
        for (feature, _) in features.into_iter().filter(|(_, is_used)| *is_used) {
            reader.problems.push(Problem {
kind: ProblemKind::ServiceRequired,
                place: pod.origin.to_string(),
                reason: format!(
                    "{feature} requires a Service; set serviceName in the StatefulSet, or add the annotation \
                     kubesup.dev/service: NAME"
                ),
            });
        }
    }
    if reader.problems.is_empty() {
        Ok(settings)
    } else {
        Err(reader.problems)
    }
}

/// Returns the key, unparsed value and origin of each setting that has a value.
pub fn effective(layers: &Layers, pod: Option<&Layer>) -> Vec<(Key, String, String)> {
    let given = merge(layers, pod)
        .into_iter()
        .filter(|(_, (_, value))| !value.text.is_empty());
    given
        .map(|(key, (origin, value))| {
            let line = value.line.map(|line| format!(", line {line}"));
            let field = value.field.as_ref().map(|field| format!(", {field}"));
            let place = format!("{origin}{}", line.or(field).unwrap_or_default());
            (key, value.text.clone(), place)
        })
        .collect()
}

/// Returns the value that takes precedence for each key, and its origin.
fn merge<'a>(layers: &'a Layers, pod: Option<&'a Layer>) -> BTreeMap<Key, (&'a Origin, &'a Value)> {
    let mut values = BTreeMap::new();
    for layer in layers.below_pod.iter().chain(pod).chain(&layers.above_pod) {
        for (key, value) in &layer.values {
            values.insert(*key, (&layer.origin, value));
        }
    }
    values
}

macro_rules! fields {
    ($( $key:ident $names:tt $help:literal $(+ $more:literal)? $({ $field:ident: $type:ty = $method:ident($($argument:expr),*) $($then:tt)* })?; )*) => {
        /// Reads each field as specified in the settings table.
        fn fields(from: &mut Reader<'_>) -> Settings {
            Settings {
                $($( $field: from.$method(Key::$key $(, $argument)*) $($then)*, )?)*
                version: "0.0.0".to_owned(),
                raw_values: from.raw_values(),
            }
        }
    };
}

table!(fields);

/// Reads the fields and applies the rules that involve several settings.
fn read(from: &mut Reader<'_>) -> Settings {
    let mut settings = fields(from);
    if settings.once {
        settings.on_exit = OnExit::Exit;
        settings.rollout = RolloutMode::Parallel;
    }
    let conflicts = [confirmation_conflict(&settings), error_conflict(&settings)];
    for (key, reason) in conflicts.into_iter().flatten() {
        from.problem(key, reason.to_owned());
    }
    settings
}

/// Also accepts the prefix of `reconfigure-confirm`, which would otherwise make the pattern match nothing.
fn error_pattern(text: &str) -> Result<LinePattern, String> {
    LinePattern::parse(text.strip_prefix("line:").map_or(text, str::trim))
}

fn restart_rules(text: &str) -> Result<RestartRules, String> {
    RestartRules::parse(text).map_err(|error| error.to_string())
}

/// Returns the setting to remove and the reason, if `reconfigure-error` cannot work with the other settings.
fn error_conflict(settings: &Settings) -> Option<(Key, &'static str)> {
    settings.reconfigure_error.as_ref()?;
    let reason = match settings.reconfigure {
        Some(Reconfigure::Restart) => {
            "reconfigure: restart has no reload to refuse; remove this setting, or choose a reload method"
        }
        Some(Reconfigure::None) if settings.reconfigure_confirm.is_none() => {
            "with reconfigure: none, only a confirmation shows when the reload ends; add reconfigure-confirm, or \
             choose a reload method"
        }
        _ if settings.tty => {
            "cannot read the output of a program that has a terminal; remove tty, or this setting"
        }
        _ => return None,
    };
    Some((Key::ReconfigureError, reason))
}

/// Returns the setting to remove and the reason, if `reconfigure-confirm` cannot work with the other settings.
fn confirmation_conflict(settings: &Settings) -> Option<(Key, &'static str)> {
    match (
        settings.reconfigure_confirm.as_ref()?,
        &settings.reconfigure,
    ) {
        (_, Some(Reconfigure::Restart)) => Some((
            Key::ReconfigureConfirm,
            "reconfigure: restart has no reload to confirm; remove this setting, or choose a reload method",
        )),
        (Confirmation::Output(_) | Confirmation::Line(_), _) if settings.tty => Some((
            Key::ReconfigureConfirm,
            "cannot read the output of a program that has a terminal; remove tty, or use workers",
        )),
        (_, Some(Reconfigure::None)) if settings.check.is_some() => Some((
            Key::Check,
            "with reconfigure: none, the program also reloads during the check, which would satisfy \
             reconfigure-confirm; remove this setting, or choose a reload method",
        )),
        _ => None,
    }
}
