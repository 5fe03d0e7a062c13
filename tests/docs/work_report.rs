//! Tests the tables and plots of `make growth`.

#[path = "../../benches/work/plot.rs"]
mod plot;
#[path = "../../benches/work/report.rs"]
mod report;

use report::{Line, Point, Section};

/// Returns a line with the given cost in seconds at each size. Each point is the median of three samples, including one
/// outlier.
fn line(name: &'static str, costs: &[(usize, f64)]) -> Line {
    let once = |seconds: f64| Point {
        seen: seconds / 4.0,
        rendered: seconds * 3.0 / 4.0,
        renders: 1.0,
        memory: 9.6,
    };
    let point = |cost: f64| Point::middle(vec![once(cost * 9.0), once(cost * 0.9), once(cost)]);
    let points = costs.iter().map(|(size, cost)| (*size, point(*cost)));
    Line {
        name,
        points: points.collect(),
    }
}

#[test]
fn report_flags_only_superlinear_growth() {
    let section = Section {
        name: "members",
        axis_label: "members",
        lines: vec![
            line("even", &[(1, 0.004), (100, 0.004), (1000, 0.04)]),
            line("steep", &[(10, 0.000_1), (100, 0.002)]),
        ],
    };
    let text = section.markdown();
    for expected in [
        "| 1000 | even | 10 ms | 30 ms | 1 | 10 MiB |",
        "| 10 | steep | 25 µs | 75 µs | 1 | 10 MiB |",
        "even 1.00, steep **1.30 (superlinear)**.",
    ] {
        assert!(text.contains(expected), "{expected} is not in\n{text}");
    }
    let svg = section.svg();
    for drawn in [">even<", ">steep<", ">1000<", ">100 µs<", ">10 ms<"] {
        assert!(svg.contains(drawn), "{drawn} is not in\n{svg}");
    }
    assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
}
