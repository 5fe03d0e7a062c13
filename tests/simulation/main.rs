//! Runs real services in a simulated cluster, and judges them by what happens to their programs.
#![cfg(test)]

mod random;
mod replay;
mod scenarios;
mod world;

use std::time::Duration;

/// The simulation spends much of its time on small allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Maps the items on all CPUs, and keeps their order.
fn map_in_parallel<T: Sync, U: Send>(items: &[T], map: impl Fn(&T) -> U + Sync) -> Vec<U> {
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let shares = items.chunks(items.len().div_ceil(cpus).max(1));
        let threads: Vec<_> = shares
            .map(|share| scope.spawn(|| share.iter().map(&map).collect::<Vec<_>>()))
            .collect();
        threads
            .into_iter()
            .flat_map(|it| it.join().unwrap())
            .collect()
    })
}
