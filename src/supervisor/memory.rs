//! Loads the cache at startup and schedules cache writes. Disk access and serialization can be slow, so both run on
//! separate threads.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use super::blocking::Blocking;
use crate::cache_dir::{Cache, NotKept};
use kubesup_os::clock;
use kubesup_os::metrics::Metrics;
use kubesup_service::{Input, Keepsake, OnTrial, Remembered, Service};
use kubesup_state::Kept;

/// How long startup waits for the cache to load.
///
/// Rationale: loading takes milliseconds, and a stalled disk must not block startup.
/// At the limit: kubesup starts without cached state.
const LONGEST: Duration = Duration::from_secs(5);

/// Minimum interval between two cache writes.
///
/// Rationale: a scaling service group changes many times a second, and state that is a few seconds old is sufficient
/// for startup.
const PAUSE: Duration = Duration::from_secs(5);

/// Minimum interval between two cache writes, as a multiple of the last write's duration.
///
/// Rationale: a large, constantly changing service group uses at most 1% of a CPU and of the disk time.
const SHARE: u32 = 100;

/// How long shutdown waits for pending cache writes.
///
/// Rationale: the container must exit even if the disk is stalled.
/// At the limit: the next container may start with the revision that just failed, or with state that is a few seconds
/// old.
const LAST: Duration = Duration::from_secs(1);

/// How long a reconfigure can run before its revision is recorded as unverified. A container that is killed sooner
/// restarts with the latest revision.
///
/// Rationale: most reloads finish sooner, and the record would be removed immediately.
const TOLD: Duration = Duration::from_millis(100);

/// The result and the duration of a write.
type Ended = (Result<(), NotKept>, Duration);

/// The cache and its pending reads and writes.
pub(super) struct Memory {
    cache: Option<Cache>,
    reading: Blocking<Remembered>,
    writing: Blocking<Ended>,
    /// The latest state to cache.
    newest: Option<Keepsake>,
    /// Whether the latest state still needs to be written.
    is_due: bool,
    not_before: Instant,
    on_trial: Option<OnTrial>,
    /// The time at which a pending reconfigure is recorded as unverified.
    told_until: Option<Instant>,
    /// The write of the unverified revision in progress. A newer value is written afterward.
    noting: Blocking<std::io::Result<()>>,
    last_noted: Option<OnTrial>,
    /// The errors logged since the last successful write.
    said: BTreeSet<String>,
    metrics: Metrics,
}

impl Memory {
    /// Starts loading the state that a previous container of this Pod cached.
    pub(super) fn start(cache: Option<Cache>, pod_uid: Option<String>, metrics: Metrics) -> Memory {
        let reading = cache.clone().zip(pod_uid);
        let reading =
            reading.map(|(cache, uid)| Blocking::spawn("cache", move || cache.read(&uid)));
        Memory {
            cache,
            reading: reading.unwrap_or_default().with_timeout(LONGEST),
            writing: Blocking::default(),
            newest: None,
            is_due: false,
            not_before: Instant::now(),
            on_trial: None,
            told_until: None,
            noting: Blocking::default(),
            last_noted: None,
            said: BTreeSet::new(),
            metrics,
        }
    }

    /// Returns whether a cache load is pending.
    pub(super) fn reads(&self) -> bool {
        self.reading.is_busy()
    }

    /// Checks the service for new state to cache.
    pub(super) fn look(&mut self, service: &Service) {
        if self.cache.is_none() {
            return;
        }
        self.try_with(service.on_trial(), service.is_only_told());
        let Some(keepsake) = service.to_keep() else {
            return;
        };
        let known = self.newest.as_ref();
        if !known.is_some_and(|known| known.is_same(&keepsake)) {
            self.newest = Some(keepsake);
            self.is_due = true;
        }
    }

    /// Sets the unverified revision. Recording is delayed while the program is only reloading.
    fn try_with(&mut self, on_trial: Option<OnTrial>, is_only_told: bool) {
        if !is_only_told {
            self.told_until = None;
        } else if on_trial != self.on_trial {
            // Further changes do not extend the deadline.
            self.told_until.get_or_insert(Instant::now() + TOLD);
        }
        self.on_trial = on_trial;
        self.note();
    }

    /// Starts recording the unverified revision if it has changed.
    fn note(&mut self) {
        let Some(cache) = self.cache.clone() else {
            return;
        };
        if !self.noting.is_busy() && self.told_until.is_none() && self.last_noted != self.on_trial {
            self.last_noted = self.on_trial.clone();
            let on_trial = self.on_trial.clone();
            self.noting = Blocking::spawn("cache", move || cache.note(on_trial.as_ref()));
        }
    }

    /// Waits for the pending record write and starts the next. Returns `false` if no write was pending. Cancel-safe.
    async fn noted(&mut self) -> bool {
        let Some(noted) = self.noting.wait().await else {
            return false;
        };
        if let Err(error) = noted.map_err(std::io::Error::other).flatten() {
            self.failed(format!(
                "cannot record the unverified revision: {error}"
            ));
        }
        self.note();
        true
    }

    /// Waits for the pending state write. Returns `false` if no write was pending. Cancel-safe.
    async fn kept(&mut self) -> bool {
        let Some(ended) = self.writing.wait().await else {
            return false;
        };
        self.written(ended.ok());
        true
    }

    /// Writes the unverified revision and the latest state, with a timeout.
    pub(super) async fn finish(&mut self) {
        self.try_with(self.on_trial.clone(), false);
        let all = async {
            while self.noted().await {}
            self.kept().await;
            if self.is_due {
                self.write();
                self.kept().await;
            }
        };
        let _late = tokio::time::timeout(LAST, all).await;
    }

    /// Drives the pending work, and returns an input for the service when the cache is loaded. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Input> {
        if let Some(read) = self.reading.wait().await {
            self.reading = Blocking::default();
            return Some(Input::Remembered(Box::new(read.unwrap_or_default())));
        }
        match self.told_until {
            None => self.go_on().await,
            Some(until) => {
                if tokio::time::timeout_at(until, self.go_on()).await.is_err() {
                    self.try_with(self.on_trial.clone(), false);
                }
            }
        }
        None
    }

    /// Waits for a pending write, or starts the next write when it is due. Cancel-safe.
    async fn go_on(&mut self) {
        if self.noted().await || self.kept().await {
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
        let (Some(cache), Some(keepsake)) = (self.cache.clone(), self.newest.clone()) else {
            return;
        };
        let Keepsake { pod, world, proved } = keepsake;
        let at = clock::wall().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        self.writing = Blocking::spawn("cache", move || {
            let began = clock::boot();
            let ended = cache.keep(&Kept {
                at,
                pod,
                world,
                proved,
            });
            (ended, clock::boot().saturating_sub(began))
        });
        self.not_before = Instant::now() + PAUSE;
    }

    /// Handles the result of a write. `None` means that the thread did not start or panicked, and causes a retry.
    fn written(&mut self, ended: Option<Ended>) {
        self.is_due |= ended.is_none();
        let (result, took) = ended.unwrap_or((Ok(()), Duration::ZERO));
        self.not_before = Instant::now() + PAUSE.max(took.saturating_mul(SHARE));
        match result {
            Ok(()) => self.said.clear(),
            Err(why @ NotKept::Secret { .. }) => {
                let why = why.to_string();
                if self.said.insert(why.clone()) {
                    info!("not caching state for an offline start: {why}");
                }
            }
            Err(why) => {
                // Retry I/O errors. The cache is outdated, and a full disk may have free space later.
                self.is_due |= matches!(why, NotKept::Io { .. });
                self.failed(why.to_string());
            }
        }
    }

    /// Counts a failure, and logs each distinct error once.
    fn failed(&mut self, why: String) {
        self.metrics.not_kept();
        if self.said.insert(why.clone()) {
            warn!("cannot cache state for an offline start: {why}");
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use kubesup_common::settings::CacheSettings;
    use kubesup_common::settings::cache::Secrets;

    fn memory() -> (Memory, tempfile::TempDir) {
        let folder = tempfile::tempdir().expect("a directory");
        let cache = Cache::of(&CacheSettings {
            directory: Some(folder.path().to_owned()),
            offline_after: Duration::ZERO,
            secrets: Secrets::InMemory,
            most: 1 << 20,
        });
        (Memory::start(cache, None, Metrics::new()), folder)
    }

    fn tried(revision: &str) -> Option<OnTrial> {
        serde_json::from_value(json!({"pod": "u", "revision": revision, "ends": 0})).expect("one")
    }

    #[tokio::test(start_paused = true)]
    async fn records_start_immediately_but_skips_quick_reload() {
        let (mut memory, _folder) = memory();
        memory.try_with(tried("a"), true);
        memory.try_with(None, false);
        assert!(!memory.noting.is_busy() && memory.told_until.is_none());
        memory.try_with(tried("b"), false);
        assert!(memory.noting.is_busy());
    }

    #[tokio::test(start_paused = true)]
    async fn further_changes_do_not_delay_recording_reload() {
        let (mut memory, folder) = memory();
        let began = Instant::now();
        memory.try_with(tried("a"), true);
        tokio::time::advance(TOLD / 2).await;
        memory.try_with(tried("b"), true);
        memory.next().await;
        assert_eq!(began.elapsed(), TOLD);
        memory.try_with(tried("b"), true);
        assert!(memory.noted().await && memory.told_until.is_none());
        let note = std::fs::read_to_string(folder.path().join("on-trial"));
        assert!(note.expect("the unverified revision record").contains(r#""revision":"b""#));
    }

    #[tokio::test]
    async fn shutdown_records_pending_unverified_revision() {
        let (mut memory, folder) = memory();
        memory.try_with(tried("a"), true);
        memory.finish().await;
        assert!(folder.path().join("on-trial").exists());
    }
}
