//! Loads the cache at startup and schedules cache writes. Disk access and serialization can be slow, so both run on
//! separate threads.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use kubesup_os::clock;
use kubesup_os::metrics::Metrics;
use kubesup_service::{CacheUpdate, Input, LoadedCache, Service, UnverifiedRevision};
use kubesup_state::CachedState;
use tokio::time::Instant;
use tracing::{info, warn};

use super::blocking::Blocking;
use crate::cache_dir::{Cache, CacheWriteError};
use crate::pod_ip;

/// How long startup waits for the cache to load.
///
/// Rationale: loading takes milliseconds, and a stalled disk must not block startup.
/// At the limit: kubesup starts without cached state.
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// Minimum interval between two cache writes.
///
/// Rationale: a scaling service group changes many times a second, and state that is a few seconds old is sufficient
/// for startup.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(5);

/// Minimum interval between two cache writes, as a multiple of the last write's duration.
///
/// Rationale: a large, constantly changing service group uses at most 1% of a CPU and of the disk time.
const WRITE_INTERVAL_FACTOR: u32 = 100;

/// How long shutdown waits for pending cache writes.
///
/// Rationale: the container must exit even if the disk is stalled.
/// At the limit: the next container may start with the revision that just failed, or with state that is a few seconds
/// old.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a reconfigure can run before its revision is recorded as unverified. A container that is killed sooner
/// restarts with the latest revision.
///
/// Rationale: most reloads finish sooner, and the record would be removed immediately.
const RELOAD_RECORD_DELAY: Duration = Duration::from_millis(100);

/// The result and the duration of a write.
type WriteOutcome = (Result<(), CacheWriteError>, Duration);

/// The cache and its pending reads and writes.
pub(super) struct CacheWriter {
    cache: Option<Cache>,
    reading: Blocking<LoadedCache>,
    writing: Blocking<WriteOutcome>,
    /// The latest state to cache.
    latest: Option<CacheUpdate>,
    /// Whether the latest state still needs to be written.
    is_due: bool,
    not_before: Instant,
    unverified: Option<UnverifiedRevision>,
    /// The time at which a pending reconfigure is recorded as unverified.
    record_at: Option<Instant>,
    /// The write of the unverified revision in progress. A newer value is written afterward.
    recording: Blocking<std::io::Result<()>>,
    last_recorded: Option<UnverifiedRevision>,
    /// The errors logged since the last successful write.
    logged_errors: BTreeSet<String>,
    metrics: Metrics,
}

impl CacheWriter {
    /// Starts loading the state that a previous container of this Pod cached, with the Pod's current addresses.
    pub(super) fn start(
        cache: Option<Cache>,
        pod_uid: Option<String>,
        pod_ip: Option<IpAddr>,
        metrics: Metrics,
    ) -> CacheWriter {
        let reading = cache.clone().zip(pod_uid);
        let reading = reading.map(|(cache, uid)| {
            Blocking::spawn("cache", move || {
                let mut loaded = cache.read(&uid);
                if let Some(cached) = &mut loaded.cached {
                    let addresses = pod_ip::current(&cached.cluster_state.pod.ips, pod_ip);
                    if addresses.is_empty() {
                        info!("cannot determine the Pod's IP address for an offline start; set POD_IP to status.podIP");
                    }
                    cached.set_addresses(&addresses);
                }
                loaded
            })
        });
        CacheWriter {
            cache,
            reading: reading.unwrap_or_default().with_timeout(LOAD_TIMEOUT),
            writing: Blocking::default(),
            latest: None,
            is_due: false,
            not_before: Instant::now(),
            unverified: None,
            record_at: None,
            recording: Blocking::default(),
            last_recorded: None,
            logged_errors: BTreeSet::new(),
            metrics,
        }
    }

    /// Returns whether a cache load is pending.
    pub(super) fn is_loading(&self) -> bool {
        self.reading.is_busy()
    }

    /// Checks the service for new state to cache.
    pub(super) fn update(&mut self, service: &Service) {
        if self.cache.is_none() {
            return;
        }
        self.set_unverified(service.unverified(), service.is_reload_pending());
        let Some(cache_update) = service.cache_update() else {
            return;
        };
        let known = self.latest.as_ref();
        if !known.is_some_and(|known| known.is_same(&cache_update)) {
            self.latest = Some(cache_update);
            self.is_due = true;
        }
    }

    /// Sets the unverified revision. Recording is delayed while the program is only reloading.
    fn set_unverified(&mut self, unverified: Option<UnverifiedRevision>, is_reloading: bool) {
        if !is_reloading {
            self.record_at = None;
        } else if unverified != self.unverified {
            // Further changes do not extend the deadline.
            self.record_at
                .get_or_insert(Instant::now() + RELOAD_RECORD_DELAY);
        }
        self.unverified = unverified;
        self.record();
    }

    /// Starts recording the unverified revision if it has changed.
    fn record(&mut self) {
        let Some(cache) = self.cache.clone() else {
            return;
        };
        if !self.recording.is_busy()
            && self.record_at.is_none()
            && self.last_recorded != self.unverified
        {
            self.last_recorded = self.unverified.clone();
            let unverified = self.unverified.clone();
            self.recording = Blocking::spawn("cache", move || {
                cache.record_unverified(unverified.as_ref())
            });
        }
    }

    /// Waits for the pending record write and starts the next. Returns `false` if no write was pending. Cancel-safe.
    async fn wait_for_record(&mut self) -> bool {
        let Some(wait_for_record) = self.recording.wait().await else {
            return false;
        };
        if let Err(error) = wait_for_record.map_err(std::io::Error::other).flatten() {
            self.failed(format!("cannot record the unverified revision: {error}"));
        }
        self.record();
        true
    }

    /// Waits for the pending state write. Returns `false` if no write was pending. Cancel-safe.
    async fn wait_for_write(&mut self) -> bool {
        let Some(ended) = self.writing.wait().await else {
            return false;
        };
        self.written(ended.ok());
        true
    }

    /// Writes the unverified revision and the latest state, with a timeout.
    pub(super) async fn finish(&mut self) {
        self.set_unverified(self.unverified.clone(), false);
        let all = async {
            while self.wait_for_record().await {}
            self.wait_for_write().await;
            if self.is_due {
                self.write();
                self.wait_for_write().await;
            }
        };
        let _result = tokio::time::timeout(FLUSH_TIMEOUT, all).await;
    }

    /// Drives the pending work, and returns an input for the service when the cache is loaded. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Input> {
        if let Some(read) = self.reading.wait().await {
            self.reading = Blocking::default();
            return Some(Input::CacheLoaded(Box::new(read.unwrap_or_default())));
        }
        match self.record_at {
            None => self.advance().await,
            Some(until) => {
                if tokio::time::timeout_at(until, self.advance())
                    .await
                    .is_err()
                {
                    self.set_unverified(self.unverified.clone(), false);
                }
            }
        }
        None
    }

    /// Waits for a pending write, or starts the next write when it is due. Cancel-safe.
    async fn advance(&mut self) {
        if self.wait_for_record().await || self.wait_for_write().await {
            return;
        }
        if !self.is_due {
            return std::future::pending().await;
        }
        tokio::time::sleep_until(self.not_before).await;
        self.write();
    }

    fn write(&mut self) {
        self.is_due = false;
        let (Some(cache), Some(cache_update)) = (self.cache.clone(), self.latest.clone()) else {
            return;
        };
        let CacheUpdate {
            pod,
            cluster_state,
            last_known_good,
        } = cache_update;
        let at = clock::wall().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        self.writing = Blocking::spawn("cache", move || {
            let began = clock::boot();
            let ended = cache.save(&CachedState {
                cached_at: at,
                pod,
                cluster_state,
                last_known_good,
            });
            (ended, clock::boot().saturating_sub(began))
        });
        self.not_before = Instant::now() + MIN_WRITE_INTERVAL;
    }

    /// Handles the result of a write. `None` means that the thread did not start or panicked, and causes a retry.
    fn written(&mut self, ended: Option<WriteOutcome>) {
        self.is_due |= ended.is_none();
        let (result, duration) = ended.unwrap_or((Ok(()), Duration::ZERO));
        self.not_before =
            Instant::now() + MIN_WRITE_INTERVAL.max(duration.saturating_mul(WRITE_INTERVAL_FACTOR));
        match result {
            Ok(()) => self.logged_errors.clear(),
            Err(reason @ CacheWriteError::Secret { .. }) => {
                let reason = reason.to_string();
                if self.logged_errors.insert(reason.clone()) {
                    info!("not caching state for an offline start: {reason}");
                }
            }
            Err(reason) => {
                // Retry I/O errors. The cache is outdated, and a full disk may have free space later.
                self.is_due |= matches!(reason, CacheWriteError::Io { .. });
                self.failed(reason.to_string());
            }
        }
    }

    /// Counts a failure, and logs each distinct error once.
    fn failed(&mut self, reason: String) {
        self.metrics.cache_failures();
        if self.logged_errors.insert(reason.clone()) {
            warn!("cannot cache state for an offline start: {reason}");
        }
    }
}

#[cfg(test)]
mod tests {
    use kubesup_common::settings::CacheSettings;
    use kubesup_common::settings::cache::Secrets;
    use serde_json::json;

    use super::*;

    fn writer() -> (CacheWriter, tempfile::TempDir) {
        let dir = tempfile::tempdir().expect("a directory");
        let cache = Cache::of(&CacheSettings {
            directory: Some(dir.path().to_owned()),
            offline_timeout: Duration::ZERO,
            secrets: Secrets::InMemory,
            max_bytes: 1 << 20,
        });
        (CacheWriter::start(cache, None, None, Metrics::new()), dir)
    }

    fn unverified_revision(revision: &str) -> Option<UnverifiedRevision> {
        serde_json::from_value(json!({"pod": "u", "revision": revision, "exits": 0})).expect("one")
    }

    #[tokio::test(start_paused = true)]
    async fn records_start_immediately_but_skips_quick_reload() {
        let (mut writer, _dir) = writer();
        writer.set_unverified(unverified_revision("a"), true);
        writer.set_unverified(None, false);
        assert!(!writer.recording.is_busy() && writer.record_at.is_none());
        writer.set_unverified(unverified_revision("b"), false);
        assert!(writer.recording.is_busy());
    }

    #[tokio::test(start_paused = true)]
    async fn further_changes_do_not_delay_recording_reload() {
        let (mut writer, dir) = writer();
        let began = Instant::now();
        writer.set_unverified(unverified_revision("a"), true);
        tokio::time::advance(RELOAD_RECORD_DELAY / 2).await;
        writer.set_unverified(unverified_revision("b"), true);
        writer.next().await;
        assert_eq!(began.elapsed(), RELOAD_RECORD_DELAY);
        writer.set_unverified(unverified_revision("b"), true);
        assert!(writer.wait_for_record().await && writer.record_at.is_none());
        let record = std::fs::read_to_string(dir.path().join("unverified"));
        assert!(
            record
                .expect("the unverified revision record")
                .contains(r#""revision":"b""#)
        );
    }

    #[tokio::test]
    async fn shutdown_records_pending_unverified_revision() {
        let (mut writer, dir) = writer();
        writer.set_unverified(unverified_revision("a"), true);
        writer.finish().await;
        assert!(dir.path().join("unverified").exists());
    }
}
