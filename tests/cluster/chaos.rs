//! Injects random faults into a group: lost API server connections, killed members, good and bad edits,
//! Secret rotations, dependency outages and deleted objects.
//!
//! The invariants must hold at all times, and the members must converge after the faults stop.
//!
//! Each seed defines a schedule. `make test` runs a short schedule. The soak test runs long schedules with random seeds
//! for 10 minutes, or for `TEST_CHAOS` seconds. Long schedules also pause and kill the API server and fill disks.
//! Set `TEST_CHAOS_SEED` to repeat a schedule.
//!
//! Frozen nodes are not simulated, because a leader's program may briefly keep its role after resuming. The leader
//! tests cover that case.
#![expect(
    clippy::disallowed_methods,
    reason = "fault durations and convergence are measured in real time"
)]

mod error_server;
mod programs;
mod schedule;
mod slot;
pub mod volume;

use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{DeleteParams, Preconditions};
use serde_json::json;

use self::error_server::{EXPIRED, OVERLOADED};
use self::programs::{REFUSED, RUN_HOOK_KEY};
use self::schedule::{Action, Flaw, Length, MEMBERS, bursts};
use self::slot::{MemberState, Slot};
use crate::leader::group::{Group, LEASE, Timing, name, rules};
use crate::support::api_server::ApiServer;
use crate::support::{WAIT_TIMEOUT, account, block_on, wait_for};

const CONFIG: &str = "demo-config";
const SECRET: &str = "demo-secret";
/// The journal entry that a program writes if it detects a second leader.
const SECOND_LEADER: &str = "TWO";
/// The interval between invariant checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The delay between deleting and recreating an object.
const RECREATE_DELAY: Duration = Duration::from_millis(500);
/// The timeout for convergence on a busy machine. A client rereads its token after 50 s, the maximum backoff of a write is 54 s,
/// and a Lease may then still have to expire.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(150);

/// A program that holds a file lock while it is the leader and records any lock conflict. It receives role changes
/// through a FIFO.
const RUN: &str = "# {{cfg.restarts}}
cd $NOTES && rm -f role || exit
[ {{cfg.restarts}} -ge 0 ] && [ ! -e outage ] || exit REFUSED
[ -p told ] || mkfifo told || exit
exec 8<>told 9>>LOCK
role=$(cat {{pkg.svc_config_path}}/role)
note starts $role
while :; do
  case $role in
    leads*) flock -n 9 || note TWO ;;
    *) flock -u 9 ;;
  esac
  echo \"$role\" >role
  read -r role <&8
done
";

/// A `reconfigure` hook that exits after the program has assumed the new role.
const RECONFIGURE: &str = "role=$(cat {{pkg.svc_config_path}}/role)
note reconfigures $role
cd $NOTES || exit
until [ \"$(cat role 2>/dev/null)\" = \"$role\" ]; do
  [ ! -p told ] || echo \"$role\" 1<>told
  sleep 0.05
done
";

const HEALTH_CHECK: &str =
    "[ ! -e $NOTES/outage ] && ! grep -q Unhealthy {{pkg.svc_config_path}}/greeting || exit 2\n";

struct Chaos {
    seed: u64,
    /// The actions since the group last converged.
    done: Vec<Action>,
    steps: usize,
    group: Group,
    slots: Vec<Slot>,
    /// The number of ConfigMap edits. `hooks` counts the edits that changed the `run` hook.
    edits: u32,
    hooks: u32,
    /// Whether the last edit was a bad edit.
    is_flawed: bool,
    rotations: u32,
}

impl Chaos {
    fn start(server: &'static ApiServer, seed: u64, length: Length) -> Chaos {
        let annotations = json!({
            "kubesup.dev/config": CONFIG, "kubesup.dev/secrets": SECRET, "kubesup.dev/restart-budget": "unlimited",
            "kubesup.dev/health-check-interval": "2s", "kubesup.dev/health-check-threshold": "2",
        });
        let group = Group::on(server, Timing::Tight, &annotations);
        let mut permissions = rules().as_array().expect("rules").clone();
        permissions.push(json!({"apiGroups": [""], "resources": ["configmaps", "secrets"], "resourceNames": [CONFIG, SECRET], "verbs": ["list", "watch"]}));
        // A renewal can arrive while the Lease is deleted. `kubesup rbac` also grants this verb.
        permissions.push(json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create"]}));
        group.namespace.role(permissions.into());
        account::make(&group.namespace);
        let lock = group.package.path().join("lock").display().to_string();
        group
            .hook(
                "run",
                &RUN.replace("LOCK", &lock)
                    .replace("REFUSED", &REFUSED.to_string()),
            )
            .hook("health-check", HEALTH_CHECK)
            .hook("reconfigure", RECONFIGURE);
        group
            .package
            .write("default.toml", "greeting = \"\"\nrestarts = 0\n")
            .write("config/password", "{{cfg.password}}")
            .write("config/greeting", "{{cfg.greeting}}")
            .write(
                "config/members",
                "{{#each svc.members as |member|}}{{member.sys.ip}} {{/each}}",
            );
        let mut chaos = Chaos {
            seed,
            done: Vec::new(),
            steps: 0,
            group,
            slots: Vec::new(),
            edits: 0,
            hooks: 0,
            is_flawed: false,
            rotations: 0,
        };
        chaos.rotate_secret();
        chaos.edit();
        for number in 0..MEMBERS {
            chaos.slots.push(Slot::new(&chaos.group, number, length));
        }
        chaos.group.endpoints(MEMBERS);
        chaos
    }

    fn edit(&mut self) {
        self.edits += 1;
        self.is_flawed = false;
        let data =
            json!({"greeting": self.edits.to_string(), RUN_HOOK_KEY: self.hooks.to_string()});
        self.group.namespace.config_map(CONFIG, data);
    }

    fn edit_badly(&mut self, flaw: Flaw) {
        self.is_flawed = true;
        let restarts = match flaw {
            Flaw::Rejected => "not a number".to_owned(),
            Flaw::Crashing => "-1".to_owned(),
            Flaw::Unhealthy => self.hooks.to_string(),
        };
        let data = json!({"greeting": format!("{flaw:?}"), RUN_HOOK_KEY: restarts});
        self.group.namespace.config_map(CONFIG, data);
    }

    fn rotate_secret(&mut self) {
        self.rotations += 1;
        let data = json!({"password": format!("version-{}", self.rotations)});
        let secret = json!({"metadata": {"name": SECRET}, "stringData": data});
        self.group.namespace.put::<Secret>(secret);
    }

    fn act(&mut self, action: Action) {
        self.steps += 1;
        self.done.push(action);
        let server = self.group.namespace.server;
        let slot = |number: u8| usize::from(number);
        match action {
            Action::Cut(number) => self.slots[slot(number)].cut(),
            Action::Silence(number) => self.slots[slot(number)].silence(),
            Action::Slow(number, delay) => self.slots[slot(number)].slow(delay),
            Action::Overload(number) => {
                self.slots[slot(number)].divert(error_server::start(server, OVERLOADED));
            }
            Action::Expire(number) => {
                self.slots[slot(number)].divert(error_server::start(server, EXPIRED));
            }
            Action::FillDisk(number) => self.slots[slot(number)].fill_disk(),
            Action::Repair(number) => self.slots[slot(number)].repair(),
            Action::KillMember(number) => self.slots[slot(number)].kill(&self.group),
            Action::KillProgram(number) => self.slots[slot(number)].kill_program(),
            Action::ReplaceToken(number) => self.slots[slot(number)].replace_token(&self.group),
            Action::Edit => self.edit(),
            Action::BadEdit(flaw) => self.edit_badly(flaw),
            Action::RotateSecret => self.rotate_secret(),
            Action::DependencyOutage(number) => self.slots[slot(number)].begin_outage(),
            Action::EditHook => {
                self.hooks += 1;
                self.edit();
            }
            Action::RecreateConfigMap => {
                self.group.namespace.delete::<ConfigMap>(CONFIG);
                self.monitor_for(RECREATE_DELAY);
                self.edit();
            }
            Action::RecreateSlice => {
                self.group.namespace.delete::<EndpointSlice>("demo-1");
                self.monitor_for(RECREATE_DELAY);
                self.group.endpoints(MEMBERS);
            }
            Action::RecreateLease => self.recreate_lease(),
            Action::StopServer(time) => {
                server.pause();
                self.monitor_for(time);
                server.unpause();
            }
            Action::KillServer(time) => {
                server.kill();
                self.monitor_for(time);
                server.compact();
                std::thread::scope(|scope| {
                    let start = scope.spawn(|| server.resume());
                    while !start.is_finished() {
                        self.monitor_for(CHECK_INTERVAL);
                    }
                });
            }
        }
    }

    /// Recreates the Lease with the same term, because all members that know the term may be killed before they see the
    /// new Lease.
    fn recreate_lease(&mut self) {
        let leases = self.group.namespace.api::<Lease>();
        let term = wait_for(
            "the Lease is deleted without a conflict",
            WAIT_TIMEOUT,
            || {
                let lease = block_on(leases.get(LEASE))?;
                let as_read = Preconditions {
                    resource_version: lease.metadata.resource_version,
                    uid: None,
                };
                block_on(leases.delete(LEASE, &DeleteParams::default().preconditions(as_read)))?;
                let spec = lease.spec.unwrap_or_default();
                Ok::<_, kube::Error>(spec.lease_transitions.unwrap_or_default())
            },
        );
        self.monitor_for(RECREATE_DELAY);
        let lease = json!({"metadata": {"name": LEASE}, "spec": {"leaseTransitions": term}});
        self.group.namespace.put::<Lease>(lease);
    }

    /// Checks the invariants repeatedly for the given time.
    fn monitor_for(&mut self, time: Duration) {
        let began = Instant::now();
        loop {
            self.check_invariants();
            let remaining = time.saturating_sub(began.elapsed());
            if remaining.is_zero() {
                return;
            }
            std::thread::sleep(remaining.min(CHECK_INTERVAL));
        }
    }

    fn check_invariants(&mut self) {
        for number in 0..self.slots.len() {
            if let Err(violation) = self.slots[number].check_invariants(&self.group) {
                self.fail(&format!("{}: {violation}", self.slots[number].member().pod));
            }
        }
        if let Err(violation) = self.group.terms() {
            self.fail(&violation);
        }
        let journal = self.group.journal();
        if journal.iter().any(|entry| entry.message == SECOND_LEADER) {
            self.fail(&format!("two simultaneous leaders: {journal:#?}"));
        }
    }

    fn fail(&self, violation: &str) -> ! {
        let logs = self.slots.iter().fold(String::new(), |mut logs, slot| {
            let member = slot.member();
            let _ = write!(logs, "\n{}:\n{}", member.pod, member.kubesup.log());
            logs
        });
        let Chaos {
            seed, steps, done, ..
        } = self;
        panic!("seed {seed}, step {steps}, after {done:?}: {violation}{logs}");
    }

    /// Removes all faults and returns the time that the group took to converge.
    fn recover(&mut self) -> Duration {
        for slot in &mut self.slots {
            slot.repair();
        }
        if self.is_flawed {
            self.edit();
        }
        let began = Instant::now();
        while let Err(states) = self.check_converged() {
            if began.elapsed() > CONVERGENCE_TIMEOUT {
                self.fail(&format!("the group did not converge: {states:#?}"));
            }
            self.monitor_for(CHECK_INTERVAL);
        }
        self.group.assert_terms();
        self.done.clear();
        began.elapsed()
    }

    /// Checks that all members have the latest edit and Secret, list all peers, agree on the leader, report no errors and have
    /// applied their roles.
    fn check_converged(&mut self) -> Result<(), Vec<MemberState>> {
        let (holder, term) = self.group.holder();
        let leader = holder.split('/').next().unwrap_or_default();
        let expected = (0..MEMBERS).map(|number| MemberState {
            leader: json!({"pod": leader, "term": term}),
            greeting: json!(self.edits.to_string()),
            password: self.rotations,
            members: usize::from(MEMBERS),
            role: if name(number) == leader {
                format!("leads {term}")
            } else {
                "follows".to_owned()
            },
            failed_checks: Vec::new(),
        });
        let states: Vec<MemberState> = self.slots.iter().map(Slot::state).collect();
        if expected.eq(states.iter().cloned()) {
            return Ok(());
        }
        if states.iter().any(MemberState::is_rolled_back) {
            let breaks_program = |action: &Action| {
                matches!(
                    action,
                    Action::KillMember(_)
                        | Action::KillProgram(_)
                        | Action::DependencyOutage(_)
                        | Action::BadEdit(Flaw::Crashing | Flaw::Unhealthy)
                )
            };
            if !self.done.iter().any(breaks_program) {
                self.fail("a revision was rolled back, but no program failed");
            }
            self.edit();
        }
        Err(states)
    }
}

fn run_schedule(server: &'static ApiServer, seed: u64, length: Length) {
    let mut chaos = Chaos::start(server, seed, length);
    chaos.recover();
    for burst in bursts(seed, length) {
        for (action, delay) in burst {
            chaos.act(action);
            chaos.monitor_for(delay);
        }
        let steps = chaos.steps;
        let took = chaos.recover();
        if length == Length::Long {
            print_progress(&format!(
                "seed {seed}, step {steps}: converged after {took:.1?}"
            ));
        }
    }
}

/// Prints a line to stderr, bypassing the output capture of the test harness.
fn print_progress(line: &str) {
    let _ = writeln!(std::io::stderr(), "chaos: {line}");
}

fn number(variable: &str) -> Option<u64> {
    let value = std::env::var_os(variable)?;
    let number = value.to_str().and_then(|value| value.parse().ok());
    Some(number.unwrap_or_else(|| panic!("{variable} is not a number: {}", value.display())))
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn group_keeps_invariants_and_converges_after_random_faults() {
    /// A dedicated API server, because this test kills it.
    static DEDICATED_SERVER: OnceLock<ApiServer> = OnceLock::new();
    let fixed_seed = number("TEST_CHAOS_SEED");
    if std::env::var_os("TEST_SOAK").is_none() {
        run_schedule(ApiServer::shared(), fixed_seed.unwrap_or(1), Length::Short);
        return;
    }
    let server = DEDICATED_SERVER.get_or_init(ApiServer::start);
    let time = Duration::from_secs(number("TEST_CHAOS").unwrap_or(600));
    let began = Instant::now();
    loop {
        let seed = fixed_seed.unwrap_or_else(|| fastrand::u32(..).into());
        print_progress(&format!("seed {seed}"));
        run_schedule(server, seed, Length::Long);
        if fixed_seed.is_some() || began.elapsed() > time {
            return;
        }
    }
}
