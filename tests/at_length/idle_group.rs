//! Tests which API requests an idle group sends.

use std::time::Duration;

use crate::leader::group::{Group, Times, rules};
use crate::support::api_server::User;
use crate::support::audit::requests;
use crate::support::wait_until;

/// Returns the user's requests, excluding watches.
fn besides_watches(group: &Group, user: User) -> Vec<String> {
    let mut all = requests(&group.namespace, user);
    all.retain(|request| !request.starts_with("watch "));
    all
}

#[test]
#[ignore = "needs an API server: run make test"]
fn idle_group_sends_only_lease_renewals() {
    // The service unit tests cover ten minutes of simulated time. This test covers the I/O tasks, whose periods are all
    // shorter than one minute.
    let minutes = if std::env::var_os("KUBESUP_SOAK").is_some() {
        10
    } else {
        1
    };
    let quiet = Duration::from_mins(minutes);
    let group = Group::new(Times::Defaults);
    group.namespace.role_of(User::Second, rules());
    group.pod(0);
    group.pod(1);
    group.endpoints(2);
    let leader = group.start(0);
    group.wait(&leader, "starts leads 1");
    let follower = group.start_as(User::Second, 1);
    group.wait(&follower, "starts follows");
    follower.kubesup.wait_ready();
    let asked = wait_until(
        "the follower watches the Lease",
        || requests(&group.namespace, User::Second),
        |asked| asked.contains(&"watch leases".to_owned()),
    );
    assert!(!asked.contains(&"update leases".to_owned()), "{asked:?}");
    // Wait for the startup requests to finish, such as forbidden attempts to create Events.
    let mut renewals = 0;
    wait_until(
        "the leader has renewed twice",
        || besides_watches(&group, User::Kubesup),
        |asked| {
            let renewed = asked
                .iter()
                .filter(|request| *request == "update leases")
                .count();
            renewed > 2
        },
    );
    let before = [User::Second, User::Kubesup].map(|user| besides_watches(&group, user).len());

    // The test depends on the duration of the idle period.
    std::thread::sleep(quiet);

    let quietly = besides_watches(&group, User::Second).split_off(before[0]);
    assert!(quietly.is_empty(), "{quietly:?}");
    for request in besides_watches(&group, User::Kubesup).split_off(before[1]) {
        assert_eq!(request, "update leases");
        renewals += 1;
    }
    // The leader renews every 5 s.
    let due = quiet.as_secs() / 5;
    assert!(
        (due - 2..=due + 1).contains(&renewals),
        "{renewals} of {due}"
    );
    assert_eq!(group.journal().len(), 2, "{:#?}", group.journal());
    assert!(!requests(&group.namespace, User::Second).is_empty());
}
