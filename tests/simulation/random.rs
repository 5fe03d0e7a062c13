//! Checks the guarantees over random schedules.
//!
//! CI runs fixed seeds. `make simulate` runs new seeds, or those in `TEST_SIMULATION_SEEDS`: one seed, such as `17`, or a
//! range, such as `0..5000`. Each seed selects one schedule of each [`Size`].
//!
//! If `TEST_SIMULATION_RECORD` names a directory, each run also writes one line for each seed to a file in it. Two
//! versions of kubesup behave the same in a schedule if its lines are equal.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use kubesup_rollout::MaxUnavailable::Count;

use crate::world::Edit::{
    CrashesLeader, HangsLeader, NeedsV2, New, Newer, Old, OutOfMemory, Rejected, RejectedAsLeader,
    ReloadOnly, SlowlyHarmful, StartOnly, Typo, Unhealthy, Unready,
};
use crate::world::{
    Access, CHANNELS, Change, Excuse, Guarantee, INTERRUPTIONS, Image, Needs, ProbeTarget,
    RESTART_RULE, Reload, SETUP, SecretSource, Setup, Strategy, World,
};
use crate::{map_in_parallel, secs};

/// A run of new seeds tolerates one failure in this many schedules.
///
/// Some coincidences of several faults are too rare to deserve a rule in kubesup or an excuse.
const SCHEDULES_PER_FAILURE: usize = 2000;

/// The guarantees for which no failure is tolerated: a false report of success, and a second promoted program.
const FIRM_GUARANTEES: [Guarantee; 2] = [Guarantee::TrueSuccess, Guarantee::OneLeader];

/// The kind of group in a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Size {
    /// One to five Pods, with the real size limit.
    Small,
    /// Four to twelve Pods, with a limit that they usually exceed.
    Large,
}

fn random_setup(rng: &mut fastrand::Rng) -> Setup {
    use Strategy::{OnDelete, Recreate, Replace, Surge};
    let (has_package, has_canary) = (!rng.bool(), rng.u8(..4) != 0);
    let reloads = [Reload::Confirming, Reload::Signal, Reload::Restart];
    let strategies = [Surge, Surge, Surge, Replace, Replace, Recreate, OnDelete];
    Setup {
        replicas: rng.usize(1..=if has_canary { 5 } else { 2 }),
        size_limit: None,
        has_canary,
        // The default, and the window of a new project.
        window: secs(rng.choice([30, 10]).unwrap()),
        timeout: secs(60),
        budget: Count(rng.choice([1, 1, 2]).unwrap()),
        reload: rng.choice(reloads).unwrap(),
        has_package,
        has_check: true,
        prefers_check_hook: rng.bool(),
        has_health_check: true,
        exits_with_program: false,
        strategy: rng.choice(strategies).unwrap(),
        min_ready_seconds: rng.choice([0, 0, 10]).unwrap(),
        secret: if rng.bool() && has_package {
            SecretSource::Env
        } else {
            SecretSource::Files
        },
        probe_target: if rng.u8(..5) == 0 {
            ProbeTarget::Port
        } else {
            ProbeTarget::Kubesup
        },
        // A chart has a volume for kubesup.
        has_cache: !has_package || rng.u8(..4) != 0,
        needs: Needs::Nothing,
        annotations: &[],
        has_leader: false,
        has_binds: false,
        lists_peers: false,
        probe: secs(rng.choice([1, 1, 5]).unwrap()),
        latency: Duration::from_millis(rng.choice([0, 5, 50, 300]).unwrap()),
        write_time: Duration::from_millis(rng.choice([0, 2, 20, 100]).unwrap()),
        check_time: Duration::from_millis(rng.choice([0, 30, 300, 1500]).unwrap()),
        startup: SETUP.startup,
        shutdown: SETUP.shutdown,
    }
}

/// Chooses the parts that an existing chart keeps: its probe, its Secret volume, and restarts by the kubelet.
fn random_chart(mut setup: Setup, rng: &mut fastrand::Rng) -> Setup {
    if setup.probe_target == ProbeTarget::Kubesup && rng.bool() {
        setup.probe_target = ProbeTarget::Program;
        // Only a rollout uses the kubelet's verdict, and the leader guides require a health check.
        setup.has_health_check = !setup.has_canary || setup.has_leader || rng.bool();
    }
    if rng.bool() {
        setup.secret = SecretSource::Watch;
    }
    setup.exits_with_program = rng.bool();
    setup
}

/// Returns the setup of a seed. Of twelve consecutive seeds, two have a leader and one has a quorum.
fn setup_of(seed: u64, rng: &mut fastrand::Rng) -> Setup {
    let setup = random_setup(rng);
    let (has_leader, needs, replicas) = match seed % 12 {
        1 => (true, Needs::Nothing, rng.usize(1..=4)),
        2 => (true, Needs::Leader, rng.usize(2..=4)),
        3 => (false, Needs::Majority, rng.choice([3, 3, 5]).unwrap()),
        _ if setup.has_package => return setup,
        _ => return random_chart(setup, rng),
    };
    let setup = Setup {
        has_leader,
        needs,
        replicas,
        // A program with data needs hooks.
        has_package: setup.has_package || needs != Needs::Nothing,
        // With a round trip of more than 600 ms, a member can miss an election.
        latency: setup.latency.min(Duration::from_millis(100)),
        ..setup
    };
    if setup.has_package {
        setup
    } else {
        random_chart(setup, rng)
    }
}

/// Returns the setup of a group that is large, or that a change of its size can make large.
fn large_setup(rng: &mut fastrand::Rng) -> Setup {
    let setup = Setup {
        has_canary: true,
        replicas: rng.usize(4..=12),
        size_limit: rng.choice([3, 3, 6]),
        budget: Count(rng.choice([1, 2, 3]).unwrap()),
        ..random_setup(rng)
    };
    if setup.has_package {
        setup
    } else {
        random_chart(setup, rng)
    }
}

/// Removes the check from some groups, and gives some a reload hook that always succeeds.
fn weaken_checks(mut setup: Setup, rng: &mut fastrand::Rng) -> Setup {
    if setup.has_canary {
        setup.has_check = rng.u8(..3) != 0;
        if setup.reload == Reload::Confirming && rng.u8(..3) == 0 {
            setup.reload = Reload::Blind;
        }
    }
    setup
}

/// Runs for this long, and changes any bound Services up to 12 times.
fn pause(world: &mut World, mut time: Duration, rng: &mut fastrand::Rng) {
    for _ in 0..12 {
        let step = Duration::from_millis(rng.u64(..8_000));
        if !world.setup.has_binds || time < step || world.violation().is_some() {
            break;
        }
        world.advance(step, |_| false);
        world.replace_backends();
        time = time.saturating_sub(step);
    }
    world.advance(time, |_| false);
}

fn random_change(rng: &mut fastrand::Rng, world: &World) -> Change {
    let setup = world.setup;
    let bad = [
        SlowlyHarmful,
        ReloadOnly,
        if setup.has_check { Rejected } else { Typo },
        Typo,
        Unhealthy,
        Unready,
        OutOfMemory,
    ];
    let edit = if setup.has_leader && rng.u8(..4) == 0 {
        rng.choice([HangsLeader, CrashesLeader, RejectedAsLeader])
    } else if rng.bool() {
        rng.choice([Old, New, New, Newer, NeedsV2, StartOnly])
    } else {
        rng.choice(bad)
    };
    let edit = edit.unwrap();
    let images = [Image::V1, Image::V2, Image::V2, Image::StrictV2];
    let image = rng.choice(
        images
            .into_iter()
            .chain([Image::Broken, Image::Missing])
            .collect::<Vec<_>>(),
    );
    let access = [
        Access::Unreachable,
        Access::Missing,
        Access::ReadOnly,
        Access::Damaged,
    ];
    let duration = rng.choice([10, 45, 150]).unwrap();
    let mut change = match rng.u8(..24) {
        0..7 => Change::Edit(edit),
        7 => Change::Image(image.unwrap()),
        8 => Change::Release(edit, image.unwrap()),
        9 => Change::Scale(rng.u8(0..=5)),
        10 => Change::Outage(duration),
        11 => Change::Access(rng.choice(access).unwrap(), duration),
        12 => Change::Stall(0, rng.choice(CHANNELS).unwrap()),
        13 => {
            let rare = [
                Change::Rename(edit),
                Change::RestartPods,
                Change::BadSecret,
                Change::Overload(New),
                Change::Obsolete(New),
                Change::HideWorkload,
            ];
            rng.choice(rare).unwrap()
        }
        _ => *rng.choice(INTERRUPTIONS).unwrap(),
    };
    if world.setup.has_leader && rng.u8(..3) == 0 {
        let faults = [
            Change::Hang,
            Change::Isolate,
            Change::Break,
            Change::Crash,
            Change::Delete,
            Change::ForceDelete,
        ];
        change = rng.choice(faults).unwrap()(0);
    } else if world.setup.needs == Needs::Majority && rng.u8(..8) == 0 {
        change = rng.choice([Change::Hang(0), Change::Secret]).unwrap();
    }
    if let Some(pod) = change.pod() {
        let active: Vec<_> = world.active().map(|(index, _)| index).collect();
        *pod = match world.leader() {
            Some(leader) if rng.bool() => leader,
            _ => rng.choice(active).unwrap_or(0),
        };
    }
    change
}

/// Makes a change in a large group. A quarter of the changes concern its size, its planner or its reports.
fn change_large_group(world: &mut World, rng: &mut fastrand::Rng) {
    let pod = rng.usize(..world.pods.len());
    let change = match rng.u8(..12) {
        0 => Change::Scale(rng.u8(1..=12)),
        1 => {
            let losses = [
                Change::Delete,
                Change::ForceDelete,
                Change::LoseNode,
                Change::Crash,
            ];
            rng.choice(losses).unwrap()(world.planner().unwrap_or(pod))
        }
        2 => {
            world.change(rng
                .choice([Change::DeleteShard, Change::DamageShard])
                .unwrap()(pod));
            // An idle group learns of the loss from the next `kubesup rollout status`.
            return world.schedule(secs(rng.u64(..30)), Change::Audit);
        }
        _ => random_change(rng, world),
    };
    world.change(change);
}

/// Runs the schedule of a seed, which has up to seven changes. Returns the world and the number of changes.
fn simulate(size: Size, seed: u64, has_timeline: bool) -> (World, usize) {
    let mut rng = fastrand::Rng::with_seed(seed);
    // A separate stream, so that the binds do not affect the choice of the other changes.
    let mut bind_rng = fastrand::Rng::with_seed(!seed);
    let setup = match size {
        Size::Small => setup_of(seed, &mut rng),
        Size::Large => large_setup(&mut rng),
    };
    let setup = weaken_checks(setup, &mut rng);
    let mut world = World::warm(Setup {
        has_binds: bind_rng.u8(..5) == 0,
        // The only Pod of a Deployment refuses such a restart, which the guarantees do not describe.
        annotations: match (setup.strategy, seed % 7) {
            (Strategy::Replace | Strategy::OnDelete, ..3) => &[RESTART_RULE],
            _ => &[],
        },
        ..setup
    });
    if has_timeline {
        world.log.enable();
    }
    world.shuffle = Some(rng.fork());
    let (total, mut changes) = (rng.usize(1..=7), 0);
    while changes < total && world.violation().is_none() {
        match size {
            Size::Small => world.change(random_change(&mut rng, &world)),
            Size::Large => change_large_group(&mut world, &mut rng),
        }
        changes += 1;
        let longest = rng
            .choice([2_000, 10_000, 25_000, 50_000, 200_000])
            .unwrap();
        let time = Duration::from_millis(rng.u64(..longest));
        pause(&mut world, time, &mut bind_rng);
    }
    world.finish();
    world.check_new_pod();
    (world, changes)
}

/// The result of a schedule. Shorter schedules sort first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Outcome {
    changes: usize,
    pods: usize,
    seed: u64,
    violation: Option<Guarantee>,
    excuses: BTreeSet<Excuse>,
    digest: u64,
}

fn outcome(size: Size, seed: u64, has_timeline: bool) -> Outcome {
    let result = std::panic::catch_unwind(|| simulate(size, seed, has_timeline));
    let (world, changes) = result.unwrap_or_else(|_| panic!("seed {seed} panics"));
    Outcome {
        changes,
        pods: world.pods.len(),
        seed,
        violation: world.violation(),
        excuses: world.excuses().clone(),
        digest: world.log.digest(),
    }
}

/// Writes the digest and the result of each schedule.
fn record(directory: &Path, size: Size, outcomes: &[Outcome]) {
    let line = |it: &Outcome| {
        let (seed, digest) = (it.seed, it.digest);
        format!("{seed} {digest:016x} {:?} {:?}\n", it.violation, it.excuses)
    };
    let lines: Vec<_> = outcomes.iter().map(line).collect();
    std::fs::create_dir_all(directory).unwrap();
    std::fs::write(directory.join(format!("{size:?}")), lines.concat()).unwrap();
}

fn selected_seeds() -> Option<Range<u64>> {
    let text = std::env::var_os("TEST_SIMULATION_SEEDS")?
        .into_string()
        .unwrap();
    let number = |text: &str| text.parse::<u64>().expect("a seed");
    Some(match text.split_once("..") {
        Some((start, end)) => number(start)..number(end),
        None => number(&text)..number(&text) + 1,
    })
}

/// The results of a range of seeds. Each list of seeds begins with the shortest schedule.
#[derive(Default)]
struct Report {
    schedules: usize,
    excused: BTreeMap<Excuse, Vec<u64>>,
    violated: BTreeMap<Guarantee, Vec<u64>>,
}

impl Report {
    fn new(outcomes: &[Outcome]) -> Report {
        let mut report = Report {
            schedules: outcomes.len(),
            ..Report::default()
        };
        for Outcome {
            seed,
            violation,
            excuses,
            ..
        } in outcomes
        {
            for excuse in excuses {
                report.excused.entry(*excuse).or_default().push(*seed);
            }
            if let Some(guarantee) = violation {
                report.violated.entry(*guarantee).or_default().push(*seed);
            }
        }
        report
    }

    /// Returns why the result of the fixed seeds is not acceptable. They never change by chance, so nothing is tolerated.
    fn errors_of_fixed_seeds(&self, size: Size) -> Vec<String> {
        let violations = self.violated.keys().map(|it| format!("{it:?} is violated"));
        let limit = match size {
            Size::Small => Excuse::limit_in_fixed_seeds,
            Size::Large => Excuse::limit_in_fixed_large_seeds,
        };
        violations.chain(self.exceeded_limits(limit)).collect()
    }

    /// Returns why the result of new seeds is not acceptable.
    fn errors_of_new_seeds(&self) -> Vec<String> {
        let mut errors = Vec::new();
        for guarantee in FIRM_GUARANTEES {
            if self.violated.contains_key(&guarantee) {
                errors.push(format!("{guarantee:?} is violated"));
            }
        }
        let failed: usize = self.violated.values().map(Vec::len).sum();
        if failed * SCHEDULES_PER_FAILURE > self.schedules {
            errors.push(format!(
                "more than 1 in {SCHEDULES_PER_FAILURE} schedules fail"
            ));
        }
        errors
    }

    fn exceeded_limits(&self, limit: impl Fn(Excuse) -> usize) -> Vec<String> {
        let mut errors = Vec::new();
        for (excuse, seeds) in &self.excused {
            let (count, limit) = (seeds.len(), limit(*excuse));
            if count > limit {
                errors.push(format!(
                    "{excuse:?} excuses {count} schedules, and its limit is {limit}"
                ));
            }
        }
        errors
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = self.schedules;
        for (excuse, seeds) in &self.excused {
            let (count, shortest) = (seeds.len(), &seeds[..seeds.len().min(5)]);
            writeln!(
                f,
                "excused {excuse:?}: {count} of {total}, shortest {shortest:?}"
            )?;
        }
        for (guarantee, seeds) in &self.violated {
            writeln!(
                f,
                "violated {guarantee:?}: {} of {total}, seeds {seeds:?}",
                seeds.len()
            )?;
        }
        Ok(())
    }
}

/// Runs the seeds, and prints the report. Also prints the timeline of a single seed, or of the shortest schedule that
/// fails.
#[expect(clippy::print_stdout, reason = "the report is part of the result")]
fn run_schedules(size: Size, seeds: Range<u64>) -> Report {
    let seeds: Vec<_> = seeds.collect();
    assert!(!seeds.is_empty(), "TEST_SIMULATION_SEEDS selects no seed");
    let directory = std::env::var_os("TEST_SIMULATION_RECORD");
    let mut outcomes = map_in_parallel(&seeds, |seed| outcome(size, *seed, directory.is_some()));
    if let Some(directory) = directory {
        record(Path::new(&directory), size, &outcomes);
    }
    outcomes.sort();
    let is_shown = |it: &&Outcome| it.violation.is_some() || outcomes.len() == 1;
    let timeline = outcomes.iter().find(is_shown).map(|Outcome { seed, .. }| {
        let (world, _) = simulate(size, *seed, true);
        let (timeline, verdict) = (world.log.timeline(), world.verdict());
        let waiting = world.summary().waiting;
        format!(
            "seed {seed}: {:?}\n{timeline}\nGATE {verdict:?} {waiting:?}\n",
            world.setup
        )
    });
    let report = Report::new(&outcomes);
    print!("{}{report}", timeline.unwrap_or_default());
    report
}

#[track_caller]
fn assert_none(errors: &[String]) {
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
fn guarantees_hold_in_few_random_schedules() {
    assert_none(&run_schedules(Size::Small, 0..16).errors_of_fixed_seeds(Size::Small));
}

#[test]
#[ignore = "needs a minute of CPU time: run make test-exhaustive"]
fn guarantees_hold_in_random_schedules() {
    assert_none(&run_schedules(Size::Small, 0..250).errors_of_fixed_seeds(Size::Small));
}

#[test]
fn guarantees_hold_in_few_large_groups() {
    assert_none(&run_schedules(Size::Large, 0..4).errors_of_fixed_seeds(Size::Large));
}

#[test]
#[ignore = "needs a minute of CPU time: run make test-exhaustive"]
fn guarantees_hold_in_large_groups() {
    assert_none(&run_schedules(Size::Large, 0..150).errors_of_fixed_seeds(Size::Large));
}

/// The rates of the excuses are checked only with the default seeds, because other seeds can exceed one by chance.
#[test]
#[ignore = "needs minutes of CPU time: run make soak"]
fn soak_guarantees_hold_in_many_random_schedules() {
    let selected = selected_seeds();
    let report = run_schedules(Size::Small, selected.clone().unwrap_or(0..100_000));
    assert_none(&report.errors_of_new_seeds());
    if selected.is_none() {
        assert_none(&report.exceeded_limits(|it| it.limit_in_1000() * report.schedules / 1000));
    }
}

#[test]
#[ignore = "needs minutes of CPU time: run make soak"]
fn soak_guarantees_hold_in_many_large_groups() {
    let seeds = selected_seeds().unwrap_or(0..10_000);
    assert_none(&run_schedules(Size::Large, seeds).errors_of_new_seeds());
}

#[test]
fn new_seeds_tolerate_only_rare_violations() {
    use Guarantee::{Floor, OneLeader, TrueSuccess};
    for (schedules, guarantee, count, is_accepted) in [
        (20_000, Floor, 10, true),
        (20_000, Floor, 11, false),
        (20_000, TrueSuccess, 1, false),
        (20_000, OneLeader, 1, false),
        (1, Floor, 1, false),
    ] {
        let report = Report {
            schedules,
            violated: [(guarantee, (0..count).collect())].into(),
            ..Report::default()
        };
        let errors = report.errors_of_new_seeds();
        assert_eq!(errors.is_empty(), is_accepted, "{report}");
    }
}

#[test]
fn fixed_seeds_tolerate_no_new_excuse() {
    let report = Report {
        schedules: 250,
        excused: [(Excuse::LateSecret, vec![17])].into(),
        ..Report::default()
    };
    assert_eq!(report.errors_of_fixed_seeds(Size::Small).len(), 1);
}
