//! Tests the properties of the configuration lifecycle with random sequences of changes and faults.

use kubesup_state::RevisionId;
use proptest::prelude::*;
use proptest::sample::select;

use super::pod::{Content, Edit, Outage, Pod};
use super::*;

#[derive(Debug, Clone, Copy)]
enum Step {
    Edit(Edit),
    RenewSecret,
    /// The annotation switches to another Secret.
    ReplaceSecret,
    Peers(u8),
    /// The other member releases the Lease, or takes it from this member.
    ChangeLeader,
    KillProgram,
    KillContainer,
    Dependency(Option<Outage>),
    ToggleApiServer,
    Seconds(u32),
}

const STEPS: &[Step] = &[
    Step::Edit(Edit::Good),
    Step::Edit(Edit::Good),
    Step::Edit(Edit::Invalid),
    Step::Edit(Edit::Refused),
    Step::Edit(Edit::Hanging),
    Step::Edit(Edit::Crashing),
    Step::Edit(Edit::Unhealthy),
    Step::Edit(Edit::Unloadable),
    Step::RenewSecret,
    Step::RenewSecret,
    Step::ReplaceSecret,
    Step::Peers(0),
    Step::Peers(1),
    Step::Peers(2),
    Step::ChangeLeader,
    Step::KillProgram,
    Step::KillContainer,
    Step::Dependency(Some(Outage::Exits)),
    Step::Dependency(Some(Outage::Unhealthy)),
    Step::Dependency(None),
    Step::ToggleApiServer,
    Step::Seconds(1),
    Step::Seconds(1),
    Step::Seconds(3),
    Step::Seconds(10),
    Step::Seconds(20),
    Step::Seconds(45),
];

/// Checks the properties after each tick, from the files, the program and the status only.
struct Observer {
    pod: Pod,
    /// The container and the number of its writes that were checked.
    checked: (u32, usize),
    revisions: BTreeMap<RevisionId, (String, u32)>,
    /// The edit that the program is healthy with, and for how many ticks.
    healthy: (u32, u32),
    stable: u32,
    secret: u32,
    /// The number of ticks since the last step.
    quiet: u32,
}

impl Observer {
    fn step(&mut self, step: Step) {
        let pod = &mut self.pod;
        match step {
            Step::Edit(edit) => pod.edit(edit),
            Step::RenewSecret => pod.renew_secret(),
            // The annotations and the ConfigMaps are one source, so a bad edit would block the switch.
            Step::ReplaceSecret if pod.is_api_down || pod.running() != pod.greeting => {}
            Step::ReplaceSecret => {
                pod.secret_name = if pod.secret_name == "tls" {
                    "tls2"
                } else {
                    "tls"
                };
                pod.renew_secret();
                self.step(Step::Seconds(1));
            }
            Step::Peers(peers) => {
                pod.peers = peers;
                pod.sync();
            }
            Step::ChangeLeader if pod.is_api_down => {}
            Step::ChangeLeader => {
                let lease = &pod.simulator.program.lease;
                let lease = if lease.holder.starts_with("db-1/") {
                    released(lease.term)
                } else {
                    held("db-1/db/u-1/x", lease.term + 1)
                };
                pod.simulator.edit_lease(lease);
            }
            Step::KillProgram => pod.kill_program(),
            Step::KillContainer => pod.kill_container(),
            Step::Dependency(outage) => pod.outage = outage,
            Step::ToggleApiServer => {
                pod.is_api_down ^= true;
                pod.simulator.acks_lease_writes = !pod.is_api_down;
                if let Some(LeaseRequest::Write { write, .. }) = pod.simulator.lease.last() {
                    let unknown = LeaseEvent::Written(write.id, election::WriteOutcome::Unknown);
                    pod.simulator.send(Input::Lease(unknown));
                }
                pod.sync();
            }
            Step::Seconds(seconds) => return (0..seconds * 4).for_each(|_| self.tick()),
        }
        self.quiet = 0;
        self.healthy.1 *= u32::from(self.pod.is_healthy());
    }

    fn tick(&mut self) {
        self.pod.tick();
        self.quiet += 1;
        if self.checked.0 != self.pod.containers {
            (self.checked, self.quiet) = ((self.pod.containers, 0), 0);
        }
        self.check_writes();
        let (pod, disk) = (&self.pod, self.pod.disk());
        if self.quiet >= 4 * 15 && !pod.is_api_down {
            let state = disk.as_ref().map(|disk| (disk.members, disk.secret));
            assert_eq!(
                state,
                Some((usize::from(pod.peers) + 1, pod.secret)),
                "property 1: the disk is outdated"
            );
        }
        let snapshot = pod.simulator.service.snapshot();
        let is_reloading = pod.simulator.program.running.contains(&Hook::Reconfigure);
        if let (Some(loaded), Some(applied), false) =
            (&pod.loaded, &snapshot.revisions.loaded, is_reloading)
        {
            let is_current = snapshot
                .revisions
                .written
                .is_some_and(|it| it.id == applied.id);
            let reported = &self.revisions[&applied.id];
            let is_true = *reported == (loaded.greeting.clone(), loaded.secret);
            assert!(
                is_true || !is_current,
                "property 5: status reports {reported:?}, not {loaded:?}"
            );
        }
        assert_eq!(
            pod.simulator.program.overstayed, None,
            "property 6: leader without a Lease"
        );
        let loaded = pod
            .loaded
            .as_ref()
            .filter(|it| pod.is_healthy() && Some(*it) == disk.as_ref());
        self.healthy = match loaded.map(Content::number) {
            Some(number) if number == self.healthy.0 => (number, self.healthy.1 + 1),
            number => (number.unwrap_or_default(), 0),
        };
        // The margin covers the health checks that end an earlier failure.
        if self.healthy.1 >= 4 * 65 {
            self.stable = self.healthy.0;
        }
    }

    fn check_writes(&mut self) {
        let writes = &self.pod.simulator.writes;
        for write in &writes[std::mem::replace(&mut self.checked.1, writes.len())..] {
            let content = Content::of(write);
            let is_rejected = [Edit::Invalid, Edit::Refused, Edit::Hanging]
                .iter()
                .any(|edit| content.is(*edit));
            assert!(!is_rejected, "property 2: {content:?} reached the disk");
            assert!(
                content.number() >= self.stable && content.secret >= self.secret,
                "property 4: {content:?} is older than edit {} or Secret {}",
                self.stable,
                self.secret
            );
            self.secret = content.secret;
            let id = write.cluster_state.inputs.revision.clone();
            self.revisions
                .insert(id, (content.greeting, content.secret));
        }
    }
}

fn run(reloads: bool, elects: bool, scenario: &[Step]) {
    let topology = if elects { "leader" } else { "standalone" };
    let mut observer = Observer {
        pod: Pod::verified(reloads, &[(Key::Topology, topology)]),
        checked: (0, 0),
        revisions: BTreeMap::new(),
        healthy: (0, 0),
        stable: 0,
        secret: 0,
        quiet: 0,
    };
    // A reloaded or restarted edit must become the limit for rollbacks.
    for step in [Step::Edit(Edit::Good), Step::Seconds(70)]
        .iter()
        .chain(scenario)
    {
        observer.step(*step);
    }
    if observer.pod.is_api_down {
        observer.step(Step::ToggleApiServer);
    }
    observer.step(Step::Dependency(None));
    let is_good = observer.pod.greeting.starts_with("Good");
    let has_converged = |pod: &Pod| {
        let is_latest = pod.loaded.as_ref().is_some_and(|loaded| {
            (loaded.members, loaded.secret) == (usize::from(pod.peers) + 1, pod.secret)
        });
        is_latest && pod.is_healthy() && (!is_good || pod.running() == pod.greeting)
    };
    // The last retry of a failed revision is due after 12 minutes at the latest.
    let mut stable = 0;
    for _ in 0..100 {
        observer.step(Step::Seconds(10));
        stable = if has_converged(&observer.pod) {
            stable + 1
        } else {
            0
        };
        if stable == 2 {
            return;
        }
    }
    let pod = &observer.pod;
    panic!(
        "property 3: the program runs with {:?}, and the latest edit is {}",
        pod.loaded, pod.greeting
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(if std::env::var_os("TEST_SOAK").is_some() { 1_000 } else { 64 }))]

    #[test]
    fn lifecycle_properties_hold(reloads: bool, elects: bool, scenario in prop::collection::vec(select(STEPS), 1..16)) {
        run(reloads, elects, &scenario);
    }
}

#[test]
fn secret_interrupted_by_rollback_does_not_wait_for_hanging_check() {
    let scenario = [
        Step::Edit(Edit::Crashing),
        Step::KillContainer,
        Step::Edit(Edit::Hanging),
        Step::RenewSecret,
    ];
    run(false, false, &scenario);
}

#[test]
fn unhealthy_edit_during_promotion_is_rolled_back() {
    run(
        false,
        true,
        &[Step::ChangeLeader, Step::Edit(Edit::Unhealthy)],
    );
}

#[test]
fn failed_reload_does_not_hide_earlier_unhealthy_edit() {
    let scenario = [
        Step::Edit(Edit::Unhealthy),
        Step::Seconds(1),
        Step::Edit(Edit::Unloadable),
    ];
    run(true, false, &scenario);
}
