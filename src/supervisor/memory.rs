//! Owns what is left for the next start, and what the last one has left: it is read and written on threads of its own, since a disk and a
//! large group take their time. Never decides what it is, nor when it is used.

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

/// How long the first rendering waits for what is read.
///
/// Limit: it takes milliseconds; a disk that hangs is none that a start should wait for.
/// At it: the start begins as the first one.
const LONGEST: Duration = Duration::from_secs(5);

/// Between two writes.
///
/// Limit: a group that scales changes many times in a second, and a start can do with what was known some seconds ago.
/// At it: the newest is written when the time is over.
const PAUSE: Duration = Duration::from_secs(5);

/// The same as so many times as long as the last write took.
///
/// Limit: a large group that changes all the time costs a hundredth of one processor and disk.
/// At it: the newest is written when the time is over.
const SHARE: u32 = 100;

/// How long the end of kubesup waits for the last note, and for what is still to be kept.
///
/// Limit: the disk may hang, and the container has to end.
/// At it: the next container may begin with what this one has failed with, or with what it had some seconds before.
const LAST: Duration = Duration::from_secs(1);

/// How long a program is told of a change before that is noted.
///
/// Limit: most have taken it over by then, and the note would be made only to be removed.
/// At it: it is noted. A container that is killed sooner begins with the newest, as one that is killed just after a hook has succeeded.
const TOLD: Duration = Duration::from_millis(100);

/// How a write ended, and how long it took.
type Ended = (Result<(), NotKept>, Duration);

/// What is kept, and what is on its way there.
pub(super) struct Memory {
    cache: Option<Cache>,
    reading: Blocking<Remembered>,
    writing: Blocking<Ended>,
    /// The newest, as far as it has been told.
    newest: Option<Keepsake>,
    /// It is not written yet.
    is_due: bool,
    not_before: Instant,
    on_trial: Option<OnTrial>,
    /// It is noted then, unless it is over.
    told_until: Option<Instant>,
    /// What is noted of that, one at a time; what was newer by then follows.
    noting: Blocking<std::io::Result<()>>,
    last_noted: Option<OnTrial>,
    /// Why nothing is kept, as far as it has been said since something was.
    said: BTreeSet<String>,
    metrics: Metrics,
}

impl Memory {
    /// Begins to read what the last start of this Pod's container has left.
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

    /// Whether [`Input::Remembered`] will come.
    pub(super) fn reads(&self) -> bool {
        self.reading.is_busy()
    }

    /// Looks whether there is something new to be kept.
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

    /// The program is tried with this now.
    fn try_with(&mut self, on_trial: Option<OnTrial>, is_only_told: bool) {
        if !is_only_told {
            self.told_until = None;
        } else if on_trial != self.on_trial {
            // Not later for each further change.
            self.told_until.get_or_insert(Instant::now() + TOLD);
        }
        self.on_trial = on_trial;
        self.note();
    }

    /// Notes what the program is tried with, when that is another than before.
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

    /// Waits for the note that is under way, and begins the next. Whether there was one. Cancel-safe.
    async fn noted(&mut self) -> bool {
        let Some(noted) = self.noting.wait().await else {
            return false;
        };
        if let Err(error) = noted.map_err(std::io::Error::other).flatten() {
            self.failed(format!(
                "cannot note what the program is tried with: {error}"
            ));
        }
        self.note();
        true
    }

    /// Waits for the write that is under way. Whether there was one. Cancel-safe.
    async fn kept(&mut self) -> bool {
        let Some(ended) = self.writing.wait().await else {
            return false;
        };
        self.written(ended.ok());
        true
    }

    /// Waits until what the program was tried with is noted, and the newest is kept, unless that takes too long.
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

    /// Waits for what comes next of all this; what there is to tell the service. Cancel-safe.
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

    /// Waits for what is under way, or begins the write that is due. Cancel-safe.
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

    /// `None`: there was no thread for it, or it has failed. It is tried again.
    fn written(&mut self, ended: Option<Ended>) {
        self.is_due |= ended.is_none();
        let (result, took) = ended.unwrap_or((Ok(()), Duration::ZERO));
        self.not_before = Instant::now() + PAUSE.max(took.saturating_mul(SHARE));
        match result {
            Ok(()) => self.said.clear(),
            Err(why @ NotKept::Secret { .. }) => {
                let why = why.to_string();
                if self.said.insert(why.clone()) {
                    info!("nothing is kept for a start without the API server: {why}");
                }
            }
            Err(why) => {
                // What was kept before is older than what is in force: a disk that was full for a moment has room later.
                self.is_due |= matches!(why, NotKept::Io { .. });
                self.failed(why.to_string());
            }
        }
    }

    /// Once, and not at each try.
    fn failed(&mut self, why: String) {
        self.metrics.not_kept();
        if self.said.insert(why.clone()) {
            warn!("nothing is kept for a start without the API server: {why}");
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
        let folder = tempfile::tempdir().expect("a folder");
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
    async fn what_is_taken_over_at_once_is_never_noted_and_a_start_is_at_once() {
        let (mut memory, _folder) = memory();
        memory.try_with(tried("a"), true);
        memory.try_with(None, false);
        assert!(!memory.noting.is_busy() && memory.told_until.is_none());
        memory.try_with(tried("b"), false);
        assert!(memory.noting.is_busy());
    }

    #[tokio::test(start_paused = true)]
    async fn what_the_program_is_told_of_for_longer_is_noted_however_often_there_is_more() {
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
        assert!(note.expect("a note").contains(r#""revision":"b""#));
    }

    #[tokio::test]
    async fn an_end_in_order_notes_it_whenever_it_comes() {
        let (mut memory, folder) = memory();
        memory.try_with(tried("a"), true);
        memory.finish().await;
        assert!(folder.path().join("on-trial").exists());
    }
}
