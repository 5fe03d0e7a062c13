//! Owns the guard: what takes instructions, and how they are counted. A program does the same thing a few times and many times under
//! valgrind, and the difference is what the thing takes: what comes before it and after it is in both.
//!
//! Nothing is drawn by chance but the seeds of hash maps, which move the counts by up to two parts in a hundred.

use std::collections::BTreeMap;
use std::fs;
use std::hint::black_box;
use std::process::Command;

use kubesup::workbench::{Seen, Workbench};

use super::inputs::{self, SECOND, Subject};
use super::record::{Record, Verdict};

/// Something that is done again and again.
struct Task {
    name: &'static str,
    what: &'static str,
    subject: fn() -> Subject,
    work: fn(&mut Workbench, Option<Seen>),
    needs: Needs,
    times: usize,
}

/// What a turn takes in.
#[derive(PartialEq, Eq)]
enum Needs {
    Nothing,
    Change,
}

const TASKS: [Task; 7] = [
    Task {
        name: "fold",
        what: "one endpoint's change among 1,000 is seen",
        subject: || inputs::members(1000, "{{cfg.number}}"),
        work: see,
        needs: Needs::Change,
        times: 30,
    },
    Task {
        name: "step",
        what: "an edit of a ConfigMap is seen",
        subject: inputs::typical,
        work: see,
        needs: Needs::Change,
        times: 100,
    },
    Task {
        name: "edit",
        what: "the same until it is rendered and taken over",
        subject: inputs::typical,
        work: take_over,
        needs: Needs::Change,
        times: 100,
    },
    Task {
        name: "group",
        what: "an edit is taken over by a member of 1,000",
        subject: || inputs::edited_among(1000),
        work: take_over,
        needs: Needs::Change,
        times: 100,
    },
    Task {
        name: "plan",
        what: "what one of 50 files asks for is planned",
        subject: || {
            let mut subject = inputs::templates(50, 1);
            take_over(&mut subject.bench, Some((subject.change)(0)));
            assert_eq!(subject.bench.plan().0, 1);
            subject
        },
        work: |bench, _| {
            black_box(bench.plan());
        },
        needs: Needs::Nothing,
        times: 1000,
    },
    Task {
        name: "render",
        what: "a typical package is rendered",
        subject: inputs::typical,
        work: |bench, _| {
            black_box(bench.render());
        },
        needs: Needs::Nothing,
        times: 100,
    },
    Task {
        name: "services",
        what: "the bytes of `/services` are built",
        subject: inputs::typical,
        work: |bench, _| {
            black_box(bench.services());
        },
        needs: Needs::Nothing,
        times: 1000,
    },
];

fn see(bench: &mut Workbench, change: Option<Seen>) {
    bench.see(change.expect("a change"));
}

fn take_over(bench: &mut Workbench, change: Option<Seen>) {
    see(bench, change);
    bench.pass(SECOND);
}

const RECORD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/work/guard.txt");

/// Counts, prints, and says whether all is well: nothing takes more than it did.
pub fn check() -> bool {
    let recorded = Record::read(&fs::read_to_string(RECORD).unwrap_or_default());
    let now = count();
    let is_same = recorded.with == now.with;
    println!("| what | recorded | now | | |\n|---|---|---|---|---|");
    let mut is_well = true;
    for task in &TASKS {
        let (known, count) = (
            recorded.counts.get(task.name).copied(),
            now.counts[task.name],
        );
        let verdict = Verdict::of(known, count, is_same);
        is_well &= verdict != Verdict::Above;
        let (known, more) = match known {
            #[expect(
                clippy::cast_precision_loss,
                reason = "a ratio with one digit is shown"
            )]
            Some(known) => (
                known.to_string(),
                format!("{:+.1} %", (count as f64 / known as f64 - 1.0) * 100.0),
            ),
            None => ("–".to_owned(), String::new()),
        };
        println!("| {} | {known} | {count} | {more} | {verdict} |", task.what);
    }
    if !is_same {
        println!(
            "\nRECORDED WITH SOMETHING ELSE, so that only much more counts: record anew with `make guard RECORD=1`.\n\
             recorded: {}\nnow:      {}",
            recorded.with, now.with
        );
    }
    is_well
}

/// Counts, and writes down what is the measure from now on.
pub fn record() {
    let now = count();
    fs::write(RECORD, now.to_string()).expect("the record is written");
    println!("{now}");
}

fn count() -> Record {
    let counts: BTreeMap<String, u64> = TASKS
        .iter()
        .map(|task| {
            // The first times fill what is kept, such as the history.
            let few = instructions(task, task.times / 5);
            let many = instructions(task, task.times);
            let turns = task.times - task.times / 5;
            (task.name.to_owned(), (many - few) / turns as u64)
        })
        .collect();
    Record {
        with: with(),
        counts,
    }
}

/// Instructions of a process that does it so many times.
fn instructions(task: &Task, times: usize) -> u64 {
    let program = std::env::current_exe().expect("this program");
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg(program)
        .args(["repeat", task.name, &times.to_string()])
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default())
        .output();
    let output = output.expect("valgrind runs");
    let said = String::from_utf8_lossy(&output.stderr);
    let line = said
        .lines()
        .find_map(|line| line.split_once("Collected :"))
        .filter(|_| output.status.success());
    let count = line.and_then(|(_, count)| count.trim().parse().ok());
    count.unwrap_or_else(|| panic!("{} was not counted: {said}", task.name))
}

/// Does `TASK` so many `TIMES`.
pub fn repeat(arguments: &[&str]) {
    let [task, times] = arguments else {
        panic!("two arguments");
    };
    let task = TASKS.iter().find(|known| known.name == *task);
    let task = task.expect("a task");
    let Subject { mut bench, change } = (task.subject)();
    // As many however often it is done: they are made before, and dropped with it or after it.
    let made = if task.needs == Needs::Change {
        task.times
    } else {
        0
    };
    let mut changes = (0..made).map(change).collect::<Vec<_>>().into_iter();
    for _ in 0..times.parse().expect("a number") {
        (task.work)(&mut bench, changes.next());
    }
}

/// What changes the counts by itself.
fn with() -> String {
    let said = |program: &str, argument: &str| {
        let output = Command::new(program).arg(argument).output();
        let output = output.unwrap_or_else(|error| panic!("{program}: {error}"));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    let processor = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let wide = if processor.contains(" avx2") {
        "avx2"
    } else {
        "no avx2"
    };
    let optimised = if cfg!(debug_assertions) {
        "not optimised"
    } else {
        "optimised"
    };
    [
        said("rustc", "-V").as_str(),
        optimised,
        std::env::consts::ARCH,
        wide,
        &said("getconf", "GNU_LIBC_VERSION"),
        &said("valgrind", "--version"),
    ]
    .join(", ")
}
