//! Formats the growth results as tables and flags superlinear growth.

use std::fmt::Write as _;

use super::plot::{Curve, format_seconds, svg};

/// A scaling dimension and its results.
pub struct Section {
    pub name: &'static str,
    pub axis_label: &'static str,
    pub lines: Vec<Line>,
}

/// The results of one workload at all sizes.
pub struct Line {
    pub name: &'static str,
    pub points: Vec<(usize, Point)>,
}

/// The cost of one second of changes. That second contains one change, except in the series that varies the rate.
#[derive(Debug, Clone, Copy)]
pub struct Point {
    /// The CPU time in seconds to ingest the changes.
    pub seen: f64,
    /// The CPU time in seconds to render and apply the changes.
    pub rendered: f64,
    /// The number of renders that the changes caused.
    pub renders: f64,
    /// The resident memory in MiB.
    pub memory: f64,
}

impl Point {
    fn cpu_seconds(&self) -> f64 {
        self.seen + self.rendered
    }

    /// Returns the point with the median CPU time.
    pub fn middle(mut all: Vec<Point>) -> Point {
        all.sort_by(|a, b| a.cpu_seconds().total_cmp(&b.cpu_seconds()));
        all[all.len() / 2]
    }
}

/// The largest exponent that counts as linear growth, allowing for measurement noise.
const LINEAR: f64 = 1.15;

impl Line {
    /// Returns the growth exponent between the last two sizes. An exponent of 1 means linear growth.
    #[expect(clippy::cast_precision_loss, reason = "sizes are small")]
    pub fn exponent(&self) -> Option<f64> {
        let [.., (few, before), (many, after)] = self.points.as_slice() else {
            return None;
        };
        let cost = after.cpu_seconds() / before.cpu_seconds();
        Some(cost.ln() / (*many as f64 / *few as f64).ln())
    }

    fn verdict(&self) -> String {
        match self.exponent() {
            Some(exponent) if exponent > LINEAR => {
                format!("{} **{exponent:.2} (superlinear)**", self.name)
            }
            exponent => format!("{} {:.2}", self.name, exponent.unwrap_or_default()),
        }
    }
}

impl Section {
    /// Returns the path of the chart, relative to `docs`.
    pub fn chart_path(&self) -> String {
        format!("images/growth-{}.svg", self.name)
    }

    #[expect(clippy::cast_precision_loss, reason = "sizes are small")]
    pub fn svg(&self) -> String {
        let curves = self.lines.iter().map(|line| Curve {
            name: line.name,
            points: line
                .points
                .iter()
                .map(|(size, point)| (*size as f64, point.cpu_seconds()))
                .collect(),
        });
        svg(self.axis_label, &curves.collect::<Vec<_>>())
    }

    /// Returns the chart, the table and the growth exponents as Markdown.
    pub fn markdown(&self) -> String {
        let mut text = format!(
            "![CPU time by {}]({})\n\n| {} | | ingest | render | renders | memory |\n|---|---|---|---|---|---|\n",
            self.axis_label,
            self.chart_path(),
            self.axis_label
        );
        // Writing to a `String` cannot fail.
        for line in &self.lines {
            for (size, point) in &line.points {
                let _ = writeln!(
                    text,
                    "| {size} | {} | {} | {} | {:.0} | {:.0} MiB |",
                    line.name,
                    format_seconds(point.seen),
                    format_seconds(point.rendered),
                    point.renders,
                    point.memory
                );
            }
        }
        let verdicts: Vec<String> = self.lines.iter().map(Line::verdict).collect();
        let _ = writeln!(
            text,
            "\nGrowth exponent between the last two sizes (1 is linear, above {LINEAR} is superlinear): {}.",
            verdicts.join(", ")
        );
        text
    }
}
