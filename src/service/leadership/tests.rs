use kubesup_election::{Lease, ObservedBy, Record, Role, WriteOutcome};
use kubesup_settings::Key;

use super::*;
use crate::test_support::{at, settings};

const ME: &str = "db-0/db/u-0/now";

fn pod() -> LocalPod {
    let mut pod = LocalPod {
        name: "db-0".into(),
        namespace: "shop".into(),
        uid: "u-0".into(),
        ..LocalPod::default()
    };
    pod.container.name = "db".into();
    pod
}

/// A group member with the role label enabled.
pub(super) struct Member {
    pub(super) leadership: Leadership,
    outputs: Vec<Output>,
    now: u64,
}

impl Member {
    pub(super) fn new() -> Member {
        let settings = settings(&[
            (Key::Topology, "leader"),
            (Key::Service, "db"),
            (Key::RoleLabel, "true"),
        ]);
        let mut leadership = Leadership::new();
        let mut outputs = Vec::new();
        let nonce = "now".to_owned();
        let mode = ElectionMode::Group { nonce };
        leadership.stand(&settings, &pod(), &mode, &mut outputs);
        assert!(
            matches!(&outputs[..], [Output::Lease(LeaseRequest::Watch(stand))] if stand.lease == "kubesup.db.default")
        );
        Member {
            leadership,
            outputs: Vec::new(),
            now: 1,
        }
    }

    fn observe(&mut self, record: Record) {
        let snapshot = LeaseSnapshot {
            lease: Lease::Present(record),
            fencing_token: None,
            observed_by: ObservedBy::Changed,
        };
        self.handle_event(LeaseEvent::Seen(snapshot));
    }

    fn handle_event(&mut self, event: LeaseEvent) {
        self.leadership
            .handle_event(event, at(self.now), &mut self.outputs);
    }

    fn update(&mut self) {
        let program = Lifecycle::new(crate::policy::policy(&settings(&[]).into(), None, None));
        self.leadership
            .update(&program, at(self.now), &mut self.outputs);
    }

    /// Returns the member's Lease write.
    fn write(&mut self) -> kubesup_election::Write {
        let writes = std::mem::take(&mut self.outputs);
        let mut writes = writes.into_iter().filter_map(|output| match output {
            Output::Lease(LeaseRequest::Write { write, .. }) => Some(write),
            _ => None,
        });
        writes.next().expect("a write")
    }

    /// Returns a member that is the leader in term 4.
    pub(super) fn leading() -> Member {
        let mut member = Member::new();
        member.leadership.record_render();
        member.leadership.set_suitability(Some(Suitability::NoHook));
        member.observe(Record {
            version: "10".into(),
            term: 3,
            released: Some(3),
            ..Record::default()
        });
        member.update();
        member.now += 1;
        member.update();
        let write = member.write();
        member.handle_event(LeaseEvent::Written(write.id, WriteOutcome::Ok("11".into())));
        member
    }

    fn promote(&mut self) {
        let progress = PromotionProgress {
            loaded: Some(4),
            ..PromotionProgress::default()
        };
        self.leadership.record_promotion(progress, Duration::ZERO);
    }
}

#[test]
fn member_is_leader_only_until_demotion_begins() {
    let mut member = Member::leading();
    let leader = member.leadership.election(at(2)).leader.expect("a leader");
    assert!(leader.is_self);
    assert_eq!(
        (leader.term, &*leader.acquire_version, &*leader.holder),
        (4, "11", ME)
    );
    member.leadership.begin_demotion(4);
    assert_eq!(member.leadership.election(at(2)).leader, None);
    member.leadership.end_demotion();
    assert_eq!(member.leadership.election(at(2)).leader, None);
}

#[test]
fn other_member_is_leader_if_lease_names_it() {
    let mut member = Member::new();
    let held = |holder: &str, version: &str, term| Record {
        version: version.into(),
        holder: holder.into(),
        term,
        ..Record::default()
    };
    member.observe(held("db-1/db/u-1/x", "10", 2));
    member.observe(held("db-2/db/u-2/x", "11", 3));
    let leader = member.leadership.election(at(1)).leader.expect("a leader");
    assert!(!leader.is_self);
    assert_eq!((leader.term, leader.acquire_version.as_str()), (3, "11"));
}

#[test]
fn missed_renewal_demotes_then_kills_once_each() {
    let mut member = Member::leading();
    assert_eq!(member.leadership.next_action(), DemotionAction::Nothing);
    member.now += 10;
    member.update();
    assert_eq!(member.leadership.next_action(), DemotionAction::Demote(4));
    member.leadership.begin_demotion(4);
    assert_eq!(member.leadership.next_action(), DemotionAction::Nothing);
    member.now += 3;
    member.update();
    assert_eq!(member.leadership.next_action(), DemotionAction::Kill(4));
    assert_eq!(member.leadership.next_action(), DemotionAction::Nothing);
    member.leadership.end_demotion();
    member.update();
    assert_eq!(member.leadership.next_action(), DemotionAction::Nothing);
}

#[test]
fn role_is_leader_from_promotion_until_demotion() {
    let mut member = Member::leading();
    assert_eq!(member.leadership.role(), Some(Role::Follower));
    member.promote();
    assert_eq!(member.leadership.role(), Some(Role::Leader));
    member.leadership.begin_demotion(4);
    assert_eq!(member.leadership.role(), Some(Role::Follower));
}

#[test]
fn leaving_member_is_follower_and_replaced_pod_unlabeled() {
    let mut member = Member::leading();
    member.promote();
    member.leadership.leave(Leaving::Stopping);
    assert_eq!(member.leadership.role(), Some(Role::Follower));
    member.leadership.leave(Leaving::Gone);
    assert_eq!(member.leadership.role(), None);
}

#[test]
fn maximum_term_reports_error_and_prevents_writes() {
    let mut member = Member::new();
    member.leadership.record_render();
    member.leadership.set_suitability(Some(Suitability::NoHook));
    member.observe(Record {
        version: "10".into(),
        term: 2_147_483_647,
        released: Some(2_147_483_647),
        ..Record::default()
    });
    member.now += 60;
    member.update();
    let is_lease_request = |output: &Output| matches!(output, Output::Lease(_));
    assert!(
        !member.outputs.iter().any(is_lease_request),
        "{:?}",
        member.outputs
    );
    let (lease, error) = member.leadership.errors().expect("a candidate");
    assert_eq!(lease, "kubesup.db.default");
    assert_eq!(
        error.map(|error| error.message).as_deref(),
        Some(
            "cannot acquire Lease shop/kubesup.db.default: term 2147483647 is the maximum; delete the Lease and \
             recreate it from manifests/components/leader/lease.yaml"
        )
    );
}
