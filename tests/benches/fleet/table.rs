//! Formats the table that compares the baseline results with the results for many supervisors.

use std::fmt::{self, Write as _};

/// A measured value. The value is NaN if the measurement does not apply.
#[derive(Debug, Clone)]
pub struct Measurement {
    label: &'static str,
    unit: &'static str,
    value: f64,
    derived: Derived,
    budget: Option<Budget>,
}

/// The derived value that is shown next to a measurement.
#[derive(Debug, Clone, Copy)]
enum Derived {
    /// The ratio to the baseline.
    Ratio,
    /// The share of each supervisor, with its unit and the conversion factor to that unit.
    Each(&'static str, f64),
    /// Like `Each`, after subtracting the baseline.
    EachAboveBaseline(&'static str, f64),
}

/// An upper limit for the measured or the derived value.
#[derive(Debug, Clone, Copy)]
enum Budget {
    Measurement(f64),
    Derived(f64),
}

impl Measurement {
    pub fn new(label: &'static str, unit: &'static str, value: f64) -> Measurement {
        Measurement {
            label,
            unit,
            value,
            derived: Derived::Ratio,
            budget: None,
        }
    }

    #[must_use]
    pub fn each(self, unit: &'static str, factor: f64) -> Measurement {
        let derived = Derived::Each(unit, factor);
        Measurement { derived, ..self }
    }

    #[must_use]
    pub fn each_above_baseline(self, unit: &'static str, factor: f64) -> Measurement {
        let derived = Derived::EachAboveBaseline(unit, factor);
        Measurement { derived, ..self }
    }

    #[must_use]
    pub fn at_most(self, max: f64) -> Measurement {
        let budget = Some(Budget::Measurement(max));
        Measurement { budget, ..self }
    }

    /// Sets a budget for the derived value.
    #[must_use]
    pub fn derived_at_most(self, max: f64) -> Measurement {
        let budget = Some(Budget::Derived(max));
        Measurement { budget, ..self }
    }

    fn derived(&self, baseline: f64, supervisors: usize) -> (f64, &'static str) {
        #[expect(
            clippy::cast_precision_loss,
            reason = "the count is only in the thousands"
        )]
        let supervisors = supervisors as f64;
        match self.derived {
            Derived::Ratio => (self.value / baseline, "times"),
            Derived::Each(unit, factor) => (self.value / supervisors * factor, unit),
            Derived::EachAboveBaseline(unit, factor) => {
                ((self.value - baseline) / supervisors * factor, unit)
            }
        }
    }

    fn meets_budget(&self, baseline: f64, supervisors: usize) -> bool {
        match self.budget {
            None => true,
            Some(Budget::Measurement(max)) => self.value <= max,
            Some(Budget::Derived(max)) => self.derived(baseline, supervisors).0 <= max,
        }
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.label, format_value(self.value, self.unit))
    }
}

/// The results table. Every column has the same measurements in the same order.
#[derive(Debug)]
pub struct Table {
    pub supervisors: usize,
    pub baseline: Vec<Measurement>,
    /// The name and results of each mode, measured with all supervisors.
    pub columns: Vec<(&'static str, Vec<Measurement>)>,
}

impl Table {
    /// Returns the number of rows in which any column misses the budget.
    pub fn missed_budgets(&self) -> usize {
        let rows = self.baseline.iter().enumerate();
        rows.filter(|(row, baseline)| !self.meets_budget(*row, baseline))
            .count()
    }

    fn meets_budget(&self, row: usize, baseline: &Measurement) -> bool {
        self.measurements(row)
            .all(|measurement| measurement.meets_budget(baseline.value, self.supervisors))
    }

    fn measurements(&self, row: usize) -> impl Iterator<Item = &Measurement> {
        self.columns
            .iter()
            .filter_map(move |(_, column)| column.get(row))
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rule = "|---|---|".to_owned();
        write!(f, "| metric | baseline |")?;
        for (name, _) in &self.columns {
            write!(f, " {}, {name} | ratio, or each |", self.supervisors)?;
            rule.push_str("---|---|");
        }
        writeln!(f, " budget | |\n{rule}---|---|")?;
        for (row, baseline) in self.baseline.iter().enumerate() {
            write!(
                f,
                "| {} | {} |",
                baseline.label,
                format_value(baseline.value, baseline.unit)
            )?;
            let within_budget = self.meets_budget(row, baseline);
            for measurement in self.measurements(row) {
                let (derived, unit) = measurement.derived(baseline.value, self.supervisors);
                let value = format_value(measurement.value, measurement.unit);
                write!(f, " {value} | {} |", format_value(derived, unit))?;
            }
            let unit = baseline.derived(baseline.value, self.supervisors).1;
            match baseline.budget {
                None => writeln!(f, " – | |")?,
                Some(budget) => {
                    let max = match budget {
                        Budget::Measurement(max) => format_value(max, baseline.unit),
                        Budget::Derived(max) => format_value(max, unit),
                    };
                    writeln!(
                        f,
                        " {max} | {} |",
                        if within_budget { "met" } else { "MISSED" }
                    )?;
                }
            }
        }
        Ok(())
    }
}

/// Formats a value with about three significant digits and its unit.
pub fn format_value(value: f64, unit: &str) -> String {
    if !value.is_finite() {
        return "–".to_owned();
    }
    let digits = match value.abs() {
        _ if value.fract() == 0.0 => 0,
        100.0.. => 0,
        10.0.. => 1,
        _ => 2,
    };
    let mut text = format!("{value:.digits$}");
    if !unit.is_empty() {
        let _ = write!(text, " {unit}");
    }
    text
}
