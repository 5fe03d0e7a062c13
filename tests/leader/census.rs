//! Tests that all members report the same group and the same leader.

use serde_json::Value;

use super::group::{Group, Member, Timing};
use crate::support::wait_until;

/// Returns a member's census without the local member ID and the HTTP ports, which differ between members in this test.
fn census(member: &Member) -> Value {
    let text = member.kubesup.get("/census").1;
    let mut census: Value = serde_json::from_str(&text).unwrap_or_default();
    let local_id = census["local_member_id"].take();
    if let Some(group) = census.pointer_mut("/census_groups/demo.default") {
        assert_eq!(group["local_member_id"].take(), local_id);
        let population = group["population"].as_object_mut().expect("members");
        for member in population.values_mut() {
            member["sys"]["http_gateway_port"].take();
        }
    }
    census
}

fn all_agree(count: u8) {
    // Ten simultaneous starts can prevent the leader from renewing a short Lease.
    let group = Group::new(Timing::Defaults);
    for number in 0..count {
        group.pod(number);
    }
    group.endpoints(count);
    // Start all members concurrently so that no member has a head start.
    let members: Vec<Member> = (0..count).map(|number| group.start(number)).collect();
    for member in &members {
        member.kubesup.wait_ready();
    }
    let seen = wait_until(
        "all show the same census with a leader",
        || members.iter().map(census).collect::<Vec<_>>(),
        |seen| {
            let group = &seen[0]["census_groups"]["demo.default"];
            group["leader_id"].is_string() && seen.iter().all(|other| other == &seen[0])
        },
    );
    let shown = &seen[0]["census_groups"]["demo.default"];
    let population = shown["population"].as_object().expect("members");
    assert_eq!(population.len(), usize::from(count), "{shown:#}");
    let leaders = population
        .values()
        .filter(|member| member["leader"] == true);
    assert_eq!(leaders.count(), 1, "{shown:#}");
    assert_eq!(shown["election_status"], "ElectionFinished");
    let (holder, term) = group.holder();
    let uid = holder
        .split('/')
        .nth(2)
        .expect("an identity")
        .replace('-', "");
    assert_eq!(shown["leader_id"], uid, "{holder}");
    // The program is promoted shortly after the election.
    group.wait_term(term);
    assert_eq!(group.assert_terms(), term);
    let promotions = group
        .journal()
        .into_iter()
        .filter(|entry| entry.leader_term().is_some());
    assert_eq!(
        promotions.count(),
        1,
        "exactly one member is promoted, once: {:#?}",
        group.journal()
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn three_members_agree_on_census_and_leader() {
    all_agree(3);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn ten_members_agree_on_census_and_leader() {
    all_agree(10);
}
