//! Compares the help text with its snapshots.

use std::ffi::OsString;

use kubesup_cli::commands::{Invocation, parse};

#[test]
fn run_help_matches_snapshot() {
    let words = ["kubesup", "run", "--help"].map(OsString::from);
    match parse(&words) {
        Ok(Invocation::Print(help)) => insta::assert_snapshot!("run_help", help),
        other => panic!("{other:?}"),
    }
}

#[test]
fn help_matches_snapshot() {
    let help = |words: &[&str]| {
        let words: Vec<_> = words.iter().map(OsString::from).collect();
        match parse(&words) {
            Ok(Invocation::Print(help)) => help,
            other => panic!("{other:?}"),
        }
    };
    insta::assert_snapshot!("run_short_help", help(&["kubesup", "run", "-h"]));
    let whole = [
        help(&["kubesup", "leader", "--help"]),
        help(&["kubesup", "leader", "show", "--help"]),
        help(&["kubesup", "leader", "transfer", "--help"]),
    ];
    insta::assert_snapshot!("leader_help", whole.join("\n"));
    let whole =
        ["status", "retry", "promote"].map(|name| help(&["kubesup", "rollout", name, "--help"]));
    insta::assert_snapshot!("rollout_help", whole.join("\n"));
}
