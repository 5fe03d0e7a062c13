//! Accepts and ignores the `hab sup run` flags for features that kubesup lacks, so that existing entrypoints still
//! start.
//!
//! Each flag produces a warning that names its replacement.

use std::ffi::OsString;

use clap::{Arg, ArgAction, ArgMatches, value_parser};

/// The number of values that a flag takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Arity {
    Switch,
    Value,
    /// At least one value, up to the next flag.
    Values,
}

/// An ignored flag, with its Habitat spelling and its replacement.
struct IgnoredFlag {
    long: &'static str,
    short: Option<char>,
    arity: Arity,
    replacement: &'static str,
}

const RING: &str = "kubesup discovers members through the EndpointSlices of the Pod's Service (kubesup.dev/service)";
const UPDATES: &str = "kubesup does not update packages in place, so roll out a new image";
const CONTROL: &str =
    "kubesup has no control gateway, so edit the Pod's ConfigMaps and use the HTTP API";
const EVENTS: &str = "kubesup has no event stream, so use Events, /metrics and /v1/watch";

const fn flag(
    long: &'static str,
    short: Option<char>,
    arity: Arity,
    replacement: &'static str,
) -> IgnoredFlag {
    IgnoredFlag {
        long,
        short,
        arity,
        replacement,
    }
}

#[rustfmt::skip]
const IGNORED: &[IgnoredFlag] = &[
    flag("peer", None, Arity::Values, RING),
    flag("peer-watch-file", None, Arity::Value, RING),
    flag("listen-gossip", None, Arity::Value, RING),
    flag("local-gossip-mode", None, Arity::Switch, RING),
    flag("permanent-peer", Some('I'), Arity::Switch, RING),
    flag("ring", Some('r'), Arity::Value, "kubesup has no gossip ring and connects to the API server over TLS"),
    flag("ring-key", None, Arity::Value, "kubesup has no gossip ring and connects to the API server over TLS"),
    flag("cache-key-path", None, Arity::Value, "kubesup has no gossip ring and connects to the API server over TLS"),
    flag("listen-ctl", None, Arity::Value, CONTROL),
    flag("ctl-server-certificate", None, Arity::Value, CONTROL),
    flag("ctl-server-key", None, Arity::Value, CONTROL),
    flag("ctl-client-ca-certificate", None, Arity::Value, CONTROL),
    flag("strategy", Some('s'), Arity::Value, UPDATES),
    flag("update-condition", None, Arity::Value, UPDATES),
    flag("channel", None, Arity::Value, UPDATES),
    flag("url", Some('u'), Arity::Value, UPDATES),
    flag("auto-update", Some('A'), Arity::Switch, UPDATES),
    flag("auto-update-period", None, Arity::Value, UPDATES),
    flag("service-update-period", None, Arity::Value, UPDATES),
    flag("keep-latest-packages", None, Arity::Value, UPDATES),
    flag("force", None, Arity::Switch, UPDATES),
    flag("sys-ip-address", None, Arity::Value, "sys.ip is the Pod's IP address"),
    flag("event-stream-application", None, Arity::Value, EVENTS),
    flag("event-stream-environment", None, Arity::Value, EVENTS),
    flag("event-stream-connect-timeout", None, Arity::Value, EVENTS),
    flag("event-stream-token", None, Arity::Value, EVENTS),
    flag("event-stream-url", None, Arity::Value, EVENTS),
    flag("event-stream-site", None, Arity::Value, EVENTS),
    flag("event-stream-server-certificate", None, Arity::Value, EVENTS),
    flag("event-meta", None, Arity::Values, EVENTS),
    flag("config-files", None, Arity::Values, "kubesup does not read sup.toml, so pass a settings file with --config"),
    flag("password", None, Arity::Value, "passwords apply only to Windows, so set the user in the Pod's securityContext"),
    flag("no-color", None, Arity::Switch, "kubesup uses color only on a terminal"),
    flag("verbose", Some('v'), Arity::Switch, "set KUBESUP_LOG=debug"),
];

/// Returns the flags as hidden clap arguments.
pub(super) fn flags() -> impl Iterator<Item = Arg> {
    IGNORED.iter().map(|ignored| {
        let arg = Arg::new(ignored.long).long(ignored.long).hide(true);
        let arg = match ignored.short {
            Some(short) => arg.short(short),
            None => arg,
        };
        let any = value_parser!(OsString);
        match ignored.arity {
            Arity::Switch => arg.action(ArgAction::Count),
            Arity::Value => arg.action(ArgAction::Append).value_parser(any),
            Arity::Values => arg
                .action(ArgAction::Append)
                .num_args(1..)
                .value_parser(any),
        }
    })
}

/// Returns a warning for each flag that was given.
pub(super) fn warnings(matches: &ArgMatches) -> Vec<String> {
    let is_present = |ignored: &&IgnoredFlag| match ignored.arity {
        Arity::Switch => matches.get_count(ignored.long) > 0,
        Arity::Value | Arity::Values => matches.contains_id(ignored.long),
    };
    let warning = |ignored: &IgnoredFlag| {
        format!(
            "flag --{} has no effect: {}",
            ignored.long, ignored.replacement
        )
    };
    IGNORED.iter().filter(is_present).map(warning).collect()
}

/// Returns the package identifier if a multi-value flag consumed it.
///
/// Habitat does not support `hab sup run --peer 10.0.0.1 core/redis`, but the intent is clear.
pub(super) fn trailing_package(matches: &ArgMatches) -> Option<OsString> {
    let values = IGNORED
        .iter()
        .filter(|ignored| ignored.arity == Arity::Values && ignored.long != "config-files")
        .filter_map(|ignored| matches.get_many::<OsString>(ignored.long))
        .filter(|values| values.len() > 1);
    let mut last = values.filter_map(Iterator::last);
    last.find(|value| {
        value
            .to_str()
            .is_some_and(|text| text.contains('/') && !text.contains([':', '=']))
    })
    .cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_lists_replacement_for_each_flag() {
        let reference = include_str!("../../../docs/how-to/migrate-from-habitat.md");
        for IgnoredFlag {
            long,
            short,
            replacement,
            ..
        } in IGNORED
        {
            let short = short.map(|short| format!(", `-{short}`"));
            let flag = format!("`--{long}`{}", short.unwrap_or_default());
            let end = format!(" | {replacement} |");
            let mut rows = reference.lines().filter_map(|row| row.strip_suffix(&end));
            assert!(rows.any(|flags| flags.contains(&flag)), "{flag}{end}");
        }
    }
}
