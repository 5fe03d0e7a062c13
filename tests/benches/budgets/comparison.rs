//! Compares builds of kubesup. The measurements are interleaved, because two separate runs differ by more than most
//! changes do.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::measure::{Row, median};
use crate::support::kubesup::{BINARY_OVERRIDE, binary};

/// The minimum number of rounds for each section. Rounds continue until [`TIME`] has elapsed.
const ROUNDS: usize = 3;
const TIME: Duration = Duration::from_secs(60);

/// Prints the results of `others` and of the current build, with ratios to the first binary.
pub fn compare(others: Vec<PathBuf>, parts: impl Iterator<Item = fn() -> Vec<Row>>) {
    let parts: Vec<_> = parts.collect();
    assert!(!parts.is_empty(), "cannot compare this part: omit COMPARE");
    let paths: Vec<PathBuf> = others.into_iter().chain([binary()]).collect();
    // Copy every binary, because resident memory depends on how the file entered the page cache.
    let dir = crate::support::package::TestDir::new();
    let copy = |(number, path): (usize, &PathBuf)| {
        let copy = dir.path().join(format!("kubesup-{number}"));
        std::fs::copy(path, &copy).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        copy
    };
    let binaries: Vec<PathBuf> = paths.iter().enumerate().map(copy).collect();
    let names: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
    println!("\n| metric | rounds | {} |", names.join(" | "));
    println!("|---|---|{}", "---|".repeat(names.len()));
    for part in parts {
        let rounds = run_interleaved(&binaries, part);
        for (index, row) in rounds[0][0].iter().enumerate() {
            let of =
                |rounds: &Vec<Vec<Row>>| rounds.iter().map(|rows| rows[index].measured).collect();
            let results: Vec<Vec<f64>> = rounds.iter().map(of).collect();
            let first = &results[0];
            print!(
                "| {} | {} | {:.2} {} |",
                row.label,
                first.len(),
                median(first.clone()),
                row.unit
            );
            for other in &results[1..] {
                print!(" {:.2}: {} |", median(other.clone()), ratios(other, first));
            }
            println!();
        }
    }
}

/// Returns the rows of each round for each binary. The order of the binaries rotates in each round.
fn run_interleaved(binaries: &[PathBuf], part: fn() -> Vec<Row>) -> Vec<Vec<Vec<Row>>> {
    let started_at = Instant::now();
    let mut rounds: Vec<_> = binaries.iter().map(|_| Vec::new()).collect();
    for round in (0..usize::MAX).take_while(|round| *round < ROUNDS || started_at.elapsed() < TIME)
    {
        for position in 0..binaries.len() {
            let binary_index = (round + position) % binaries.len();
            *BINARY_OVERRIDE.write().expect("the lock is not poisoned") =
                Some(binaries[binary_index].clone());
            rounds[binary_index].push(part());
        }
    }
    rounds
}

/// Formats the median, minimum and maximum of the per-round ratios.
fn ratios(results: &[f64], first: &[f64]) -> String {
    let mut ratios: Vec<f64> = results
        .iter()
        .zip(first)
        .map(|(one, first)| one / first)
        .collect();
    ratios.sort_by(f64::total_cmp);
    let (low, high) = (ratios[0], ratios[ratios.len() - 1]);
    format!("{:.2} times ({low:.2} to {high:.2})", median(ratios))
}
