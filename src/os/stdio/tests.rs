//! Tests for output while the writer thread is blocked.

use std::pin::pin;

use futures::poll;

use super::*;

/// Returns a writer whose thread appears to be blocked in a write.
fn blocked_writer() -> &'static OutputWriter {
    let writer = Box::leak(Box::new(OutputWriter::new(Descriptor::discard())));
    writer.lock().thread = Thread::Writing;
    writer
}

#[tokio::test]
async fn program_exit_preserves_queue_and_counts_overflow() {
    let writer = blocked_writer();
    let ended = CancellationToken::new();
    {
        let mut waits = pin!(writer.forward(b"a\nb\n", &ended));
        assert!(poll!(&mut waits).is_pending());
        ended.cancel();
        waits.await;
    }
    assert!(!writer.lock().queue.has_lost(), "queued output is not lost");
    while writer.lock().queue.has_program_capacity() {
        writer.forward(&vec![b'x'; 64 * 1024], &ended).await;
    }
    assert!(!writer.lock().queue.has_lost());
    writer.forward(b"c\n", &ended).await;
    assert!(writer.lock().queue.has_lost());
}

#[tokio::test]
async fn retries_after_thread_spawn_failure() {
    let writer = blocked_writer();
    let ended = CancellationToken::new();
    let mut waits = pin!(writer.forward(b"a\n", &ended));
    assert!(poll!(&mut waits).is_pending());
    // Simulate a failed thread spawn.
    writer.lock().thread = Thread::None;
    let written = tokio::time::timeout(Duration::from_secs(20), waits).await;
    written.expect("the output is written");
}

#[test]
fn finish_waits_full_timeout_despite_wakeups() {
    let writer = blocked_writer();
    let ended = AtomicBool::new(false);
    let start = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !ended.load(Ordering::Relaxed) {
                writer.written.notify_all();
                std::thread::yield_now();
            }
        });
        writer.finish(start + FLUSH_TIMEOUT);
        ended.store(true, Ordering::Relaxed);
    });
    assert!(start.elapsed() >= FLUSH_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn final_flush_uses_shorter_timeout() {
    for (remaining, waits) in [(30_000, 250), (100, 100)] {
        let start = tokio::time::Instant::now();
        flush_all(std::future::pending(), Duration::from_millis(remaining)).await;
        assert_eq!(start.elapsed(), Duration::from_millis(waits));
    }
}
