//! Compares builds of kubesup. The measurements are interleaved, because two separate runs differ by more than most
//! changes do.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::measure::{Row, median};
use crate::support::kubesup::{IN_TURN, binary};

/// The minimum number of rounds for each section. Rounds continue until [`TIME`] has elapsed.
const ROUNDS: usize = 3;
const TIME: Duration = Duration::from_secs(60);

/// Prints the results of `others` and of the current build, with ratios to the first binary.
pub fn compare(others: Vec<PathBuf>, parts: impl Iterator<Item = fn() -> Vec<Row>>) {
    let given: Vec<PathBuf> = others.into_iter().chain([binary()]).collect();
    // Copy every binary, because resident memory depends on how the file entered the page cache.
    let folder = crate::support::package::Folder::new();
    let copy = |(number, path): (usize, &PathBuf)| {
        let copy = folder.path().join(format!("kubesup-{number}"));
        std::fs::copy(path, &copy).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        copy
    };
    let binaries: Vec<PathBuf> = given.iter().enumerate().map(copy).collect();
    let names: Vec<_> = given.iter().map(|path| path.to_string_lossy()).collect();
    println!("\n| metric | rounds | {} |", names.join(" | "));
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

/// Returns the rows of each round for each binary. The order of the binaries rotates in each round.
fn in_turn(binaries: &[PathBuf], part: fn() -> Vec<Row>) -> Vec<Vec<Vec<Row>>> {
    let begun = Instant::now();
    let mut rounds: Vec<_> = binaries.iter().map(|_| Vec::new()).collect();
    for round in (0..usize::MAX).take_while(|round| *round < ROUNDS || begun.elapsed() < TIME) {
        for place in 0..binaries.len() {
            let whose = (round + place) % binaries.len();
            *IN_TURN.write().expect("the lock is not poisoned") = Some(binaries[whose].clone());
            rounds[whose].push(part());
        }
    }
    rounds
}

/// Formats the median, minimum and maximum of the per-round ratios.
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
