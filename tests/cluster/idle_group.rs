//! Tests which API requests an idle group sends.

use std::time::Duration;

use crate::leader::group::{Group, Timing, rules};
use crate::support::api_server::User;
use crate::support::audit::requests;
use crate::support::wait_until;

/// Returns the user's requests, excluding watches.
fn non_watch_requests(group: &Group, user: User) -> Vec<String> {
    let mut all = requests(&group.namespace, user);
    all.retain(|request| !request.starts_with("watch "));
    all
}

#[test]
#[ignore = "needs an API server: run make test"]
fn idle_group_sends_only_lease_renewals() {
    // The service unit tests cover ten minutes of simulated time. This test covers the I/O tasks, whose periods are all
    // shorter than one minute.
    let minutes = if std::env::var_os("TEST_SOAK").is_some() {
        10
    } else {
        1
    };
    let idle_period = Duration::from_mins(minutes);
    let group = Group::new(Timing::Defaults);
    group.namespace.role_of(User::Second, rules());
    group.pod(0);
    group.pod(1);
    group.endpoints(2);
    let leader = group.start(0);
    group.wait(&leader, "starts leads 1");
    let follower = group.start_as(User::Second, 1);
    group.wait(&follower, "starts follows");
    follower.kubesup.wait_ready();
    let sent = wait_until(
        "the follower watches the Lease",
        || requests(&group.namespace, User::Second),
        |sent| sent.contains(&"watch leases".to_owned()),
    );
    assert!(!sent.contains(&"update leases".to_owned()), "{sent:?}");
    // Wait for the startup requests to finish, such as forbidden attempts to create Events.
    let mut renewals = 0;
    wait_until(
        "the leader has renewed twice",
        || non_watch_requests(&group, User::Kubesup),
        |sent| {
            let renewed = sent
                .iter()
                .filter(|request| *request == "update leases")
                .count();
            renewed > 2
        },
    );
    let before = [User::Second, User::Kubesup].map(|user| non_watch_requests(&group, user).len());

    // The test depends on the duration of the idle period.
    std::thread::sleep(idle_period);

    let follower_requests = non_watch_requests(&group, User::Second).split_off(before[0]);
    assert!(follower_requests.is_empty(), "{follower_requests:?}");
    for request in non_watch_requests(&group, User::Kubesup).split_off(before[1]) {
        assert_eq!(request, "update leases");
        renewals += 1;
    }
    // The leader renews every 5 s.
    let expected = idle_period.as_secs() / 5;
    assert!(
        (expected - 2..=expected + 1).contains(&renewals),
        "{renewals} of {expected}"
    );
    assert_eq!(group.journal().len(), 2, "{:#?}", group.journal());
    assert!(!requests(&group.namespace, User::Second).is_empty());
}
