//! Owns the comparison with other builds of kubesup: all take turns at each part, since two whole runs differ by more than most changes
//! do. Never judges.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::measure::{Row, median};
use crate::support::kubesup::{IN_TURN, binary};

/// A part is measured so often at least, and on until [`TIME`] has passed.
const ROUNDS: usize = 3;
const TIME: Duration = Duration::from_secs(60);

/// Prints each figure of these binaries and of ours, with its ratio to the first one's.
pub fn compare(others: Vec<PathBuf>, parts: impl Iterator<Item = fn() -> Vec<Row>>) {
    let given: Vec<PathBuf> = others.into_iter().chain([binary()]).collect();
    // How much of a binary is resident depends on how it came into the kernel's cache: all come there alike.
    let folder = crate::support::package::Folder::new();
    let copy = |(number, path): (usize, &PathBuf)| {
        let copy = folder.path().join(format!("kubesup-{number}"));
        std::fs::copy(path, &copy).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        copy
    };
    let binaries: Vec<PathBuf> = given.iter().enumerate().map(copy).collect();
    let names: Vec<_> = given.iter().map(|path| path.to_string_lossy()).collect();
    println!("\n| what | rounds | {} |", names.join(" | "));
    println!("|---|---|{}", "---|".repeat(names.len()));
    for part in parts {
        let rounds = in_turn(&binaries, part);
        for (index, row) in rounds[0][0].iter().enumerate() {
            let of =
                |rounds: &Vec<Vec<Row>>| rounds.iter().map(|rows| rows[index].measured).collect();
            let figures: Vec<Vec<f64>> = rounds.iter().map(of).collect();
            let first = &figures[0];
            print!(
                "| {} | {} | {:.2} {} |",
                row.what,
                first.len(),
                median(first.clone()),
                row.unit
            );
            for other in &figures[1..] {
                print!(" {:.2}: {} |", median(other.clone()), ratios(other, first));
            }
            println!();
        }
    }
}

/// The rows of each round, for each binary. Another one goes first in each round.
fn in_turn(binaries: &[PathBuf], part: fn() -> Vec<Row>) -> Vec<Vec<Vec<Row>>> {
    let begun = Instant::now();
    let mut rounds: Vec<_> = binaries.iter().map(|_| Vec::new()).collect();
    for round in (0..usize::MAX).take_while(|round| *round < ROUNDS || begun.elapsed() < TIME) {
        for place in 0..binaries.len() {
            let whose = (round + place) % binaries.len();
            *IN_TURN.write().expect("nobody has panicked") = Some(binaries[whose].clone());
            rounds[whose].push(part());
        }
    }
    rounds
}

/// Round by round: the middle one, the lowest and the highest.
fn ratios(figures: &[f64], first: &[f64]) -> String {
    let mut ratios: Vec<f64> = figures
        .iter()
        .zip(first)
        .map(|(one, first)| one / first)
        .collect();
    ratios.sort_by(f64::total_cmp);
    let (low, high) = (ratios[0], ratios[ratios.len() - 1]);
    format!("{:.2} times ({low:.2} to {high:.2})", median(ratios))
}
