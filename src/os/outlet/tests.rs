//! Tests for output while the writer thread is blocked.

use std::pin::pin;

use futures::poll;

use super::*;

/// Returns a writer whose thread appears to be blocked in a write.
fn held() -> &'static Outlet {
    let outlet = Box::leak(Box::new(Outlet::new(Descriptor::nowhere())));
    outlet.lock().thread = Thread::Writing;
    outlet
}

#[tokio::test]
async fn program_exit_preserves_queue_and_counts_overflow() {
    let outlet = held();
    let over = CancellationToken::new();
    {
        let mut waits = pin!(outlet.pass(b"a\nb\n", &over));
        assert!(poll!(&mut waits).is_pending());
        over.cancel();
        waits.await;
    }
    assert!(!outlet.lock().queue.has_lost(), "queued output is not lost");
    while outlet.lock().queue.has_room_to_pass() {
        outlet.pass(&vec![b'x'; 64 * 1024], &over).await;
    }
    assert!(!outlet.lock().queue.has_lost());
    outlet.pass(b"c\n", &over).await;
    assert!(outlet.lock().queue.has_lost());
}

#[tokio::test]
async fn retries_after_thread_spawn_failure() {
    let outlet = held();
    let over = CancellationToken::new();
    let mut waits = pin!(outlet.pass(b"a\n", &over));
    assert!(poll!(&mut waits).is_pending());
    // Simulate a failed thread spawn.
    outlet.lock().thread = Thread::None;
    let written = tokio::time::timeout(Duration::from_secs(20), waits).await;
    written.expect("the output is written");
}

#[test]
fn finish_waits_full_timeout_despite_wakeups() {
    let outlet = held();
    let over = AtomicBool::new(false);
    let begun = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !over.load(Ordering::Relaxed) {
                outlet.written.notify_all();
                std::thread::yield_now();
            }
        });
        outlet.finish(begun + LAST);
        over.store(true, Ordering::Relaxed);
    });
    assert!(begun.elapsed() >= LAST);
}

#[tokio::test(start_paused = true)]
async fn final_flush_uses_shorter_timeout() {
    for (left, waits) in [(30_000, 250), (100, 100)] {
        let begun = tokio::time::Instant::now();
        last_output(std::future::pending(), Duration::from_millis(left)).await;
        assert_eq!(begun.elapsed(), Duration::from_millis(waits));
    }
}
