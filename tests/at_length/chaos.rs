//! Injects random faults into a group: lost API server connections, killed members, edits and deleted objects.
//!
//! The invariants must hold at all times, and the members must converge after the faults stop.
//!
//! Each seed defines a schedule. `make test` runs a short schedule. The soak test runs long schedules with random seeds
//! for 10 minutes, or for `KUBESUP_CHAOS` seconds. Long schedules also pause and kill the API server and fill disks.
//! Set `KUBESUP_CHAOS_SEED` to repeat a schedule.
//!
//! Frozen nodes are not simulated, because a leader's program may briefly keep its role after resuming. The leader
//! tests cover that case.
#![expect(
    clippy::disallowed_methods,
    reason = "fault durations and convergence are measured in real time"
)]

mod programs;
mod refusal;
mod schedule;
mod seat;
mod volume;

use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{DeleteParams, Preconditions};
use serde_json::json;

use self::programs::OF_THE_HOOK;
use self::refusal::{EXPIRED, OVERLOADED};
use self::schedule::{Action, Form, MEMBERS, storms};
use self::seat::{Seat, View};
use crate::leader::group::{Group, LEASE, Times, name, rules};
use crate::support::api_server::ApiServer;
use crate::support::{SOON, account, block_on, wait_for};

const CONFIG: &str = "demo-config";
/// The journal entry that a program writes if it detects a second leader.
const TWO: &str = "TWO";
/// The interval between invariant checks.
const TURN: Duration = Duration::from_millis(200);
/// The delay between deleting and recreating an object.
const GONE: Duration = Duration::from_millis(500);
/// The timeout for convergence on a busy machine. A client rereads its token after 50 s, the maximum backoff is 54 s,
/// and a Lease may then still have to expire.
const AGREEMENT: Duration = Duration::from_secs(150);

/// A program that holds a file lock while it is the leader and records any lock conflict. It receives role changes
/// through a FIFO.
const RUN: &str = "# {{cfg.restarts}}
cd $NOTES && rm -f role || exit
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

struct Chaos {
    seed: u64,
    /// The actions since the group last converged.
    done: Vec<Action>,
    steps: usize,
    group: Group,
    seats: Vec<Seat>,
    /// The number of ConfigMap edits. `hooks` counts the edits that changed the `run` hook.
    edits: u32,
    hooks: u32,
}

impl Chaos {
    fn begin(server: &'static ApiServer, seed: u64, form: Form) -> Chaos {
        let annotations =
            json!({"kubesup.dev/config": CONFIG, "kubesup.dev/restart-budget": "unlimited"});
        let group = Group::on(server, Times::Roomy, &annotations);
        let mut rights = rules().as_array().expect("rules").clone();
        rights.push(json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": [CONFIG], "verbs": ["list", "watch"]}));
        group.namespace.role(rights.into());
        account::make(&group.namespace);
        let lock = group.package.path().join("lock").display().to_string();
        group
            .hook("run", &RUN.replace("LOCK", &lock))
            .hook("reconfigure", RECONFIGURE);
        group
            .package
            .write("default.toml", "greeting = \"\"\nrestarts = 0\n")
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
            seats: Vec::new(),
            edits: 0,
            hooks: 0,
        };
        chaos.edit();
        for number in 0..MEMBERS {
            chaos.seats.push(Seat::new(&chaos.group, number, form));
        }
        chaos.group.endpoints(MEMBERS);
        chaos
    }

    fn edit(&mut self) {
        self.edits += 1;
        let data = json!({"greeting": self.edits.to_string(), OF_THE_HOOK: self.hooks.to_string()});
        self.group.namespace.config_map(CONFIG, data);
    }

    fn act(&mut self, action: Action) {
        self.steps += 1;
        self.done.push(action);
        let server = self.group.namespace.server;
        let seat = |number: u8| usize::from(number);
        match action {
            Action::Cut(number) => self.seats[seat(number)].cut(),
            Action::Silence(number) => self.seats[seat(number)].silence(),
            Action::Slow(number, delay) => self.seats[seat(number)].slow(delay),
            Action::Overload(number) => {
                self.seats[seat(number)].divert(refusal::beside(server, OVERLOADED));
            }
            Action::Expire(number) => {
                self.seats[seat(number)].divert(refusal::beside(server, EXPIRED));
            }
            Action::FillDisk(number) => self.seats[seat(number)].fill_disk(),
            Action::Mend(number) => self.seats[seat(number)].mend(),
            Action::KillMember(number) => self.seats[seat(number)].kill(&self.group),
            Action::KillProgram(number) => self.seats[seat(number)].kill_program(),
            Action::ReplaceToken(number) => self.seats[seat(number)].replace_token(&self.group),
            Action::Edit => self.edit(),
            Action::EditHook => {
                self.hooks += 1;
                self.edit();
            }
            Action::RemakeConfigMap => {
                self.group.namespace.delete::<ConfigMap>(CONFIG);
                self.look_on(GONE);
                self.edit();
            }
            Action::RemakeSlice => {
                self.group.namespace.delete::<EndpointSlice>("demo-1");
                self.look_on(GONE);
                self.group.endpoints(MEMBERS);
            }
            Action::RemakeLease => self.remake_lease(),
            Action::StopServer(time) => {
                server.pause();
                self.look_on(time);
                server.unpause();
            }
            Action::KillServer(time) => {
                server.kill();
                self.look_on(time);
                server.compact();
                std::thread::scope(|scope| {
                    let start = scope.spawn(|| server.resume());
                    while !start.is_finished() {
                        self.look_on(TURN);
                    }
                });
            }
        }
    }

    /// Recreates the Lease with the same term, because all members that know the term may be killed before they see the
    /// new Lease.
    fn remake_lease(&mut self) {
        let leases = self.group.namespace.api::<Lease>();
        let term = wait_for("the Lease is deleted without a conflict", SOON, || {
            let lease = block_on(leases.get(LEASE))?;
            let as_read = Preconditions {
                resource_version: lease.metadata.resource_version,
                uid: None,
            };
            block_on(leases.delete(LEASE, &DeleteParams::default().preconditions(as_read)))?;
            let spec = lease.spec.unwrap_or_default();
            Ok::<_, kube::Error>(spec.lease_transitions.unwrap_or_default())
        });
        self.look_on(GONE);
        let lease = json!({"metadata": {"name": LEASE}, "spec": {"leaseTransitions": term}});
        self.group.namespace.put::<Lease>(lease);
    }

    /// Checks the invariants repeatedly for the given time.
    fn look_on(&mut self, time: Duration) {
        let began = Instant::now();
        loop {
            self.look();
            let left = time.saturating_sub(began.elapsed());
            if left.is_zero() {
                return;
            }
            std::thread::sleep(left.min(TURN));
        }
    }

    fn look(&mut self) {
        for number in 0..self.seats.len() {
            if let Err(found) = self.seats[number].look(&self.group) {
                self.fail(&format!("{}: {found}", self.seats[number].member().pod));
            }
        }
        if let Err(found) = self.group.terms() {
            self.fail(&found);
        }
        let journal = self.group.journal();
        if journal.iter().any(|entry| entry.what == TWO) {
            self.fail(&format!("two simultaneous leaders: {journal:#?}"));
        }
    }

    fn fail(&self, found: &str) -> ! {
        let logs = self.seats.iter().fold(String::new(), |mut logs, seat| {
            let member = seat.member();
            let _ = write!(logs, "\n{}:\n{}", member.pod, member.kubesup.log());
            logs
        });
        let Chaos {
            seed, steps, done, ..
        } = self;
        panic!("seed {seed}, step {steps}, after {done:?}: {found}{logs}");
    }

    /// Removes all faults and returns the time that the group took to converge.
    fn calm(&mut self) -> Duration {
        for seat in &mut self.seats {
            seat.mend();
        }
        let began = Instant::now();
        while let Err(views) = self.agreement() {
            if began.elapsed() > AGREEMENT {
                self.fail(&format!("the group did not converge: {views:#?}"));
            }
            self.look_on(TURN);
        }
        self.group.assert_terms();
        self.done.clear();
        began.elapsed()
    }

    /// Checks that all members have the latest edit, list all peers, agree on the leader, report no errors and have
    /// applied their roles.
    fn agreement(&mut self) -> Result<(), Vec<View>> {
        let (holder, term) = self.group.holder();
        let leader = holder.split('/').next().unwrap_or_default();
        let expected = (0..MEMBERS).map(|number| View {
            leader: json!({"pod": leader, "term": term}),
            greeting: json!(self.edits.to_string()),
            members: usize::from(MEMBERS),
            role: if name(number) == leader {
                format!("leads {term}")
            } else {
                "follows".to_owned()
            },
            troubles: Vec::new(),
        });
        let views: Vec<View> = self.seats.iter().map(Seat::view).collect();
        if expected.eq(views.iter().cloned()) {
            return Ok(());
        }
        if views.iter().any(View::waits_for_an_edit) {
            let is_kill =
                |action: &Action| matches!(action, Action::KillMember(_) | Action::KillProgram(_));
            if !self.done.iter().any(is_kill) {
                self.fail("a revision was rolled back, but no program was killed");
            }
            self.edit();
        }
        Err(views)
    }
}

fn play(server: &'static ApiServer, seed: u64, form: Form) {
    let mut chaos = Chaos::begin(server, seed, form);
    chaos.calm();
    for storm in storms(seed, form) {
        for (action, pause) in storm {
            chaos.act(action);
            chaos.look_on(pause);
        }
        let steps = chaos.steps;
        let took = chaos.calm();
        if form == Form::Long {
            tell(&format!(
                "seed {seed}, step {steps}: converged after {took:.1?}"
            ));
        }
    }
}

/// Prints a line to stderr, bypassing the output capture of the test harness.
fn tell(line: &str) {
    let _ = writeln!(std::io::stderr(), "chaos: {line}");
}

fn number(variable: &str) -> Option<u64> {
    let value = std::env::var_os(variable)?;
    let number = value.to_str().and_then(|value| value.parse().ok());
    Some(number.unwrap_or_else(|| panic!("{variable} is not a number: {}", value.display())))
}

#[test]
#[ignore = "needs an API server and root: run make test"]
fn group_keeps_invariants_and_converges_after_random_faults()
{
    /// A dedicated API server, because this test kills it.
    static OWN: OnceLock<ApiServer> = OnceLock::new();
    let chosen = number("KUBESUP_CHAOS_SEED");
    if std::env::var_os("KUBESUP_SOAK").is_none() {
        play(ApiServer::shared(), chosen.unwrap_or(1), Form::Short);
        return;
    }
    let server = OWN.get_or_init(ApiServer::start);
    let time = Duration::from_secs(number("KUBESUP_CHAOS").unwrap_or(600));
    let began = Instant::now();
    loop {
        let seed = chosen.unwrap_or_else(|| fastrand::u32(..).into());
        tell(&format!("seed {seed}"));
        play(server, seed, Form::Long);
        if chosen.is_some() || began.elapsed() > time {
            return;
        }
    }
}
