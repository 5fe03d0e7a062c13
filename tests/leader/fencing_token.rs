//! Tests that all members have the same fencing token, whether they joined before or after the election.

use serde_json::json;

use crate::support::api_server::User;
use crate::support::kubesup::{Kubesup, command};
use crate::support::pair::{member, package, pair, wait_for_log_text};
use crate::support::wait_until;

#[test]
#[ignore = "needs an API server: run make test"]
fn all_members_have_same_fencing_token() {
    let namespace = pair(&[], &json!({}));
    let package = package();
    let token = "{{kube.leader.term}} {{kube.leader.acquire_version}}";
    package.write("config/token", token);
    let first = member(&namespace, &package, 0);
    wait_for_log_text(&first, "acquired leadership in term 1");
    let second = member(&namespace, &package, 1);
    let token = |kubesup: &Kubesup| {
        std::fs::read_to_string(kubesup.file("config/token")).unwrap_or_default()
    };
    let both = |term: &'static str| {
        wait_until(
            term,
            || (token(&first), token(&second)),
            |(one, other)| one == other && one.starts_with(term) && one.len() > term.len(),
        )
    };
    // The second member joined after the term began.
    let (before, _) = both("1 ");
    let kubeconfig = namespace.server.kubeconfig(User::Admin);
    let kubeconfig = kubeconfig.display().to_string();
    let arguments = [
        "leader",
        "transfer",
        "--service",
        "demo",
        "-n",
        &namespace.name,
        "--kubeconfig",
        &kubeconfig,
    ];
    let transfer = command(&arguments, &[]);
    assert_eq!(transfer.code, Some(0), "{transfer:?}");
    // The first member observed the beginning of this term.
    let (after, _) = both("2 ");
    assert_ne!(after[2..], before[2..]);
}
