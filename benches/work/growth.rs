//! Measures how the cost of a change scales with the input size. Each point runs in a separate process to isolate its
//! memory usage.

use std::process::Command;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::inputs::{self, SECOND, Workload};
use super::report::{Line, Point, Section};
use crate::measure::{median, resident};

/// A line in a chart: its name and a function that builds the workload for a size.
type LineSpec = (&'static str, fn(usize) -> Workload);

/// A scaling dimension, with its sizes and chart lines.
struct Series {
    name: &'static str,
    axis_label: &'static str,
    sizes: &'static [usize],
    lines: &'static [LineSpec],
    /// Returns the number of changes per second for a size.
    rate: fn(usize) -> usize,
}

const LIST: &str = "{{#each svc.members}}{{sys.ip}}\n{{/each}}";

const SERIES: [Series; 4] = [
    Series {
        name: "members",
        axis_label: "members",
        sizes: &[1, 10, 100, 1000, 10_000],
        lines: &[
            ("listed by a template", |size| inputs::members(size, LIST)),
            ("not read by templates", |size| {
                inputs::members(size, "{{cfg.number}}")
            }),
        ],
        rate: |_| 1,
    },
    Series {
        name: "document",
        axis_label: "ConfigMap size in KiB",
        sizes: &[1, 8, 64, 256, 1023],
        lines: &[("one value is edited", inputs::document)],
        rate: |_| 1,
    },
    Series {
        name: "templates",
        axis_label: "templates",
        sizes: &[1, 5, 50, 500],
        lines: &[("all read the edited value", |size| {
            inputs::templates(size, size)
        })],
        rate: |_| 1,
    },
    Series {
        name: "rate",
        axis_label: "changes per second",
        sizes: &[1, 3, 10, 30, 100],
        lines: &[
            ("1,000 listed members", |_| inputs::members(1000, LIST)),
            ("one ConfigMap", |_| inputs::typical()),
        ],
        rate: |size| size,
    },
];

const ROUNDS: usize = 3;
/// The target CPU time for each point. One simulated second is sampled between `MIN_SAMPLES` and `MAX_SAMPLES` times.
const TARGET_TIME: Duration = Duration::from_millis(300);
const MIN_SAMPLES: usize = 5;
const MAX_SAMPLES: usize = 100;
/// The number of warm-up changes. These changes fill the history so that its cost is constant.
const WARMUP_CHANGES: usize = 100;

/// Measures all series, or only the series named `filter`.
pub fn measure(filter: Option<&str>) -> Vec<Section> {
    if let Some(name) = filter {
        let known: Vec<_> = SERIES.iter().map(|series| series.name).collect();
        assert!(
            known.contains(&name),
            "unknown series {name}: expected one of {}",
            known.join(", ")
        );
    }
    let selected = SERIES
        .iter()
        .filter(|series| filter.is_none_or(|filter| filter == series.name));
    selected.map(section).collect()
}

/// Measures all sizes in each round so that a temporary slowdown does not distort a single size.
fn section(series: &Series) -> Section {
    let lines = 0..series.lines.len();
    let rounds: Vec<Vec<Vec<Point>>> = (0..ROUNDS)
        .map(|_| {
            let line = |line| {
                let sizes = series.sizes.iter();
                let points = sizes.map(|size| measure_in_child(series.name, line, *size));
                points.collect()
            };
            lines.clone().map(line).collect()
        })
        .collect();
    let line = |line: usize| {
        let sizes = series.sizes.iter().enumerate();
        let points = sizes.map(|(index, size)| {
            let all = rounds.iter().map(|round| round[line][index]);
            (*size, Point::middle(all.collect()))
        });
        Line {
            name: series.lines[line].0,
            points: points.collect(),
        }
    };
    Section {
        name: series.name,
        axis_label: series.axis_label,
        lines: lines.map(line).collect(),
    }
}

/// Measures one point in a child process. See [`print`].
fn measure_in_child(series: &str, line: usize, size: usize) -> Point {
    let program = std::env::current_exe().expect("the current executable");
    let output = Command::new(program)
        .args(["point", series, &line.to_string(), &size.to_string()])
        .output();
    let output = output.expect("a process");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let values: Vec<f64> = stdout
        .split_whitespace()
        .filter_map(|word| word.parse().ok())
        .collect();
    let [seen, rendered, renderings, memory] = values[..] else {
        let stderr = String::from_utf8_lossy(&output.stderr);
        panic!("cannot measure {series} {line} {size}: {stdout}{stderr}");
    };
    Point {
        seen,
        rendered,
        renders: renderings,
        memory,
    }
}

/// Measures and prints the point given by `SERIES LINE SIZE`.
pub fn print(arguments: &[&str]) {
    let [series, line, size] = arguments else {
        panic!("expected three arguments");
    };
    let series = SERIES.iter().find(|known| known.name == *series);
    let series = series.expect("a series");
    let (line, size): (usize, usize) = (
        line.parse().expect("a number"),
        size.parse().expect("a number"),
    );
    let point = point((series.lines[line].1)(size), (series.rate)(size));
    println!(
        "{} {} {} {}",
        point.seen, point.rendered, point.renders, point.memory
    );
}

#[expect(clippy::cast_precision_loss, reason = "the counts are small")]
fn point(mut subject: Workload, rate: usize) -> Point {
    let (mut seen, mut rendered) = (Vec::new(), Vec::new());
    for change in 0..WARMUP_CHANGES {
        subject.bench.apply((subject.change)(change));
        subject.bench.advance(SECOND);
    }
    let before = subject.bench.render_count();
    let interval = SECOND / u32::try_from(rate).expect("few");
    let (begin, mut change) = (thread_cpu_time(), WARMUP_CHANGES);
    while seen.len() < MIN_SAMPLES
        || (seen.len() < MAX_SAMPLES && thread_cpu_time().saturating_sub(begin) < TARGET_TIME)
    {
        let mut second = (Duration::ZERO, Duration::ZERO);
        for _ in 0..rate {
            let next = (subject.change)(change);
            change += 1;
            let begin = thread_cpu_time();
            subject.bench.apply(next);
            let then = thread_cpu_time();
            subject.bench.advance(interval);
            second.0 += then.saturating_sub(begin);
            second.1 += thread_cpu_time().saturating_sub(then);
        }
        seen.push(second.0.as_secs_f64());
        rendered.push(second.1.as_secs_f64());
    }
    let errors = subject.bench.problems();
    assert!(errors.is_empty(), "{errors:#?}");
    Point {
        renders: (subject.bench.render_count() - before) as f64 / seen.len() as f64,
        seen: median(seen),
        rendered: median(rendered),
        memory: resident(std::process::id()),
    }
}

/// Returns the CPU time of this thread.
fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(
        u64::try_from(time.tv_sec).expect("a time"),
        u32::try_from(time.tv_nsec).expect("a time"),
    )
}
