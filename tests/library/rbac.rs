//! Compares the permission table with the RBAC rules in the doc comments.

use std::collections::BTreeSet;

use crate::support::rbac::documented;

/// The doc comments may list the read and write verbs of a resource separately.
#[test]
fn rbac_command_covers_all_documented_rules() {
    let printed: BTreeSet<String> = kubesup_check::rbac::ALL
        .iter()
        .map(ToString::to_string)
        .collect();
    let marks = [
        ("rbac:", "/// rbac:"),
        ("rbac, opt-in:", "/// rbac, opt-in:"),
        ("rbac, leader:", "/// rbac, leader:"),
        ("rbac, bind:", "/// rbac, bind:"),
        ("rbac, rollout:", "/// rbac, rollout:"),
        ("rbac, large:", "/// rbac, large:"),
    ];
    for (part, mark) in marks {
        for rule in documented(mark) {
            let right = format!("{part} {rule}");
            assert!(printed.contains(&right), "{right} is not in {printed:#?}");
        }
    }
}
