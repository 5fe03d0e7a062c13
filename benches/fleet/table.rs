//! Formats the table that compares the baseline results with the results for many supervisors.

use std::fmt::{self, Write as _};

/// A measured value. The value is NaN if the measurement does not apply.
#[derive(Debug, Clone)]
pub struct Figure {
    what: &'static str,
    unit: &'static str,
    value: f64,
    beside: Beside,
    budget: Option<Budget>,
}

/// The derived value that is shown next to a measurement.
#[derive(Debug, Clone, Copy)]
enum Beside {
    /// The ratio to the baseline.
    Ratio,
    /// The share of each supervisor, with its unit and the conversion factor to that unit.
    Each(&'static str, f64),
    /// Like `Each`, after subtracting the baseline.
    EachMore(&'static str, f64),
}

/// An upper limit for the measured or the derived value.
#[derive(Debug, Clone, Copy)]
enum Budget {
    Figure(f64),
    Beside(f64),
}

impl Figure {
    pub fn new(what: &'static str, unit: &'static str, value: f64) -> Figure {
        Figure {
            what,
            unit,
            value,
            beside: Beside::Ratio,
            budget: None,
        }
    }

    #[must_use]
    pub fn each(self, unit: &'static str, factor: f64) -> Figure {
        let beside = Beside::Each(unit, factor);
        Figure { beside, ..self }
    }

    #[must_use]
    pub fn each_more(self, unit: &'static str, factor: f64) -> Figure {
        let beside = Beside::EachMore(unit, factor);
        Figure { beside, ..self }
    }

    #[must_use]
    pub fn at_most(self, most: f64) -> Figure {
        let budget = Some(Budget::Figure(most));
        Figure { budget, ..self }
    }

    /// Sets a budget for the derived value.
    #[must_use]
    pub fn beside_at_most(self, most: f64) -> Figure {
        let budget = Some(Budget::Beside(most));
        Figure { budget, ..self }
    }

    fn beside(&self, bare: f64, supervisors: usize) -> (f64, &'static str) {
        #[expect(clippy::cast_precision_loss, reason = "the count is only in the thousands")]
        let supervisors = supervisors as f64;
        match self.beside {
            Beside::Ratio => (self.value / bare, "times"),
            Beside::Each(unit, factor) => (self.value / supervisors * factor, unit),
            Beside::EachMore(unit, factor) => ((self.value - bare) / supervisors * factor, unit),
        }
    }

    fn is_kept(&self, bare: f64, supervisors: usize) -> bool {
        match self.budget {
            None => true,
            Some(Budget::Figure(most)) => self.value <= most,
            Some(Budget::Beside(most)) => self.beside(bare, supervisors).0 <= most,
        }
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.what, shown(self.value, self.unit))
    }
}

/// The results table. Every column has the same measurements in the same order.
#[derive(Debug)]
pub struct Table {
    pub supervisors: usize,
    pub bare: Vec<Figure>,
    /// The name and results of each mode, measured with all supervisors.
    pub columns: Vec<(&'static str, Vec<Figure>)>,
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
        for (row, bare) in self.bare.iter().enumerate() {
            write!(f, "| {} | {} |", bare.what, shown(bare.value, bare.unit))?;
            let mut kept = true;
            let figures = self
                .columns
                .iter()
                .filter_map(|(_, column)| column.get(row));
            for figure in figures {
                let (beside, unit) = figure.beside(bare.value, self.supervisors);
                let value = shown(figure.value, figure.unit);
                write!(f, " {value} | {} |", shown(beside, unit))?;
                kept &= figure.is_kept(bare.value, self.supervisors);
            }
            let unit = bare.beside(bare.value, self.supervisors).1;
            match bare.budget {
                None => writeln!(f, " – | |")?,
                Some(budget) => {
                    let most = match budget {
                        Budget::Figure(most) => shown(most, bare.unit),
                        Budget::Beside(most) => shown(most, unit),
                    };
                    writeln!(f, " {most} | {} |", if kept { "kept" } else { "MISSED" })?;
                }
            }
        }
        Ok(())
    }
}

/// Formats a value with about three significant digits and its unit.
fn shown(value: f64, unit: &str) -> String {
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
