//! Loads the cache at startup and schedules cache writes. Disk access and serialization can be slow, so both run on
//! separate threads.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use kubesup_os::clock;
use kubesup_os::metrics::Metrics;
use kubesup_service::{CacheUpdate, HandoverRecord, Input, LoadedCache, Service};
use tokio::time::Instant;
use tracing::{info, warn};

use super::blocking::Blocking;
use crate::cache_dir::{Cache, CacheWriteError};
use crate::pod_ip;

/// How long startup waits for the cache to load.
///
/// At the limit, kubesup starts without cached state.
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// Minimum interval between two cache writes.
///
/// A scaling service group changes many times a second, and state that is a few seconds old is sufficient
/// for startup.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(5);

/// Minimum interval between two cache writes, as a multiple of the last write's duration.
///
/// A large, constantly changing service group uses at most 1% of a CPU and of the disk time.
const WRITE_INTERVAL_FACTOR: u32 = 100;

/// How long shutdown waits for pending cache writes.
///
/// The container must exit even if the disk is stalled. At the limit, the next container may start with the revision
/// that just failed, or with state that is a few seconds old.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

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
    handover: Option<HandoverRecord>,
    /// The write of the handover in progress. A newer value is written afterward.
    recording: Blocking<std::io::Result<()>>,
    last_recorded: Option<HandoverRecord>,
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
        let reading = cache.clone().zip(pod_uid).map(|(cache, uid)| {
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
            handover: None,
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
        if service.replaces_handover() {
            self.handover = service.handover();
            self.record();
        }
        let Some(cache_update) = service.cache_update() else {
            return;
        };
        let previous = self.latest.as_ref();
        if !previous.is_some_and(|previous| previous.is_same(&cache_update)) {
            self.latest = Some(cache_update);
            self.is_due = true;
        }
    }

    /// Starts recording the handover if it has changed.
    fn record(&mut self) {
        let Some(cache) = self.cache.clone() else {
            return;
        };
        if !self.recording.is_busy() && self.last_recorded != self.handover {
            self.last_recorded = self.handover.clone();
            let handover = self.handover.clone();
            self.recording =
                Blocking::spawn("cache", move || cache.record_handover(handover.as_ref()));
        }
    }

    /// Waits for the pending record write and starts the next. Returns `false` if no write was pending. Cancel-safe.
    async fn wait_for_record(&mut self) -> bool {
        let Some(result) = self.recording.wait().await else {
            return false;
        };
        if let Err(error) = result.map_err(std::io::Error::other).flatten() {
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

    /// Writes the handover and the latest state, with a timeout.
    pub(super) async fn finish(&mut self) {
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
            let loaded = read.unwrap_or_default();
            self.last_recorded.clone_from(&loaded.handover);
            self.handover.clone_from(&loaded.handover);
            return Some(Input::CacheLoaded(Box::new(loaded)));
        }
        self.advance().await;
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
        let at = clock::wall().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        self.writing = Blocking::spawn("cache", move || {
            let began = clock::boot();
            let ended = cache.save(&cache_update.into_state(at));
            (ended, clock::boot().saturating_sub(began))
        });
        self.not_before = Instant::now() + MIN_WRITE_INTERVAL;
    }

    /// Handles the result of a write. `None` means that the thread did not start or panicked, and causes a retry.
    fn written(&mut self, ended: Option<WriteOutcome>) {
        if ended.is_none() {
            self.is_due = true;
        }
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
                if matches!(reason, CacheWriteError::Io { .. }) {
                    self.is_due = true;
                }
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
    use kubesup_settings::CacheSettings;
    use kubesup_settings::cache::Secrets;

    use super::*;

    fn writer() -> (CacheWriter, tempfile::TempDir) {
        let dir = tempfile::tempdir().expect("a directory");
        let cache = Cache::of(&CacheSettings {
            directory: Some(dir.path().to_owned()),
            secrets: Secrets::InMemory,
        });
        (CacheWriter::start(cache, None, None, Metrics::new()), dir)
    }

    #[tokio::test]
    async fn shutdown_records_pending_handover() {
        let (mut writer, dir) = writer();
        writer.handover = Some(HandoverRecord::default());
        writer.record();
        writer.finish().await;
        assert!(dir.path().join("handover").exists());
    }
}
