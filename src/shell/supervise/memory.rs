//! Owns what is left for the next start, and what the last one has left: it is read and written on threads of its own, since a disk and a
//! large group take their time. Never decides what it is, nor when it is used.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{info, warn};

use super::apart::apart;
use crate::core::service::{Input, Keepsake, OnTrial, Remembered, Service};
use crate::core::world::Kept;
use crate::shell::clock;
use crate::shell::files::cache::{Cache, NotKept};
use crate::shell::metrics::Metrics;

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

/// How a write ended, and how long it took.
type Ended = (Result<(), NotKept>, Duration);

/// What is kept, and what is on its way there.
pub(super) struct Memory {
    cache: Option<Cache>,
    /// And until when that is waited for.
    reading: Option<(oneshot::Receiver<Remembered>, Instant)>,
    writing: Option<oneshot::Receiver<Ended>>,
    /// The newest, as far as it has been told.
    newest: Option<Keepsake>,
    /// It is not written yet.
    is_due: bool,
    not_before: Instant,
    on_trial: Option<OnTrial>,
    /// What is noted of that, one at a time; what was newer by then follows.
    noting: Option<oneshot::Receiver<std::io::Result<()>>>,
    last_noted: Option<OnTrial>,
    /// Why nothing is kept, as far as it has been said since something was.
    said: BTreeSet<String>,
    metrics: Metrics,
}

impl Memory {
    /// Begins to read what the last start of this Pod's container has left.
    pub(super) fn start(cache: Option<Cache>, pod_uid: Option<String>, metrics: Metrics) -> Memory {
        let reading = cache.clone().zip(pod_uid);
        let reading = reading.map(|(cache, uid)| apart("cache", move || cache.read(&uid)));
        Memory {
            cache,
            reading: reading.map(|reading| (reading, Instant::now() + LONGEST)),
            writing: None,
            newest: None,
            is_due: false,
            not_before: Instant::now(),
            on_trial: None,
            noting: None,
            last_noted: None,
            said: BTreeSet::new(),
            metrics,
        }
    }

    /// Whether [`Input::Remembered`] will come.
    pub(super) fn reads(&self) -> bool {
        self.reading.is_some()
    }

    /// Looks whether there is something new to be kept.
    pub(super) fn look(&mut self, service: &Service) {
        if self.cache.is_none() {
            return;
        }
        self.on_trial = service.on_trial();
        self.note();
        let Some(keepsake) = service.to_keep() else {
            return;
        };
        let known = self.newest.as_ref();
        if !known.is_some_and(|known| known.is_same(&keepsake)) {
            self.newest = Some(keepsake);
            self.is_due = true;
        }
    }

    /// Notes what the program is tried with, when that is another than before.
    fn note(&mut self) {
        let Some(cache) = self.cache.clone() else {
            return;
        };
        if self.noting.is_none() && self.last_noted != self.on_trial {
            self.last_noted = self.on_trial.clone();
            let on_trial = self.on_trial.clone();
            self.noting = Some(apart("cache", move || cache.note(on_trial.as_ref())));
        }
    }

    /// Waits for the note that is under way, and begins the next. Whether there was one. Cancel-safe.
    async fn noted(&mut self) -> bool {
        let Some(noting) = &mut self.noting else {
            return false;
        };
        let noted = noting.await;
        self.noting = None;
        let error = match noted {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(_gone) => Some("no thread can be had for it".to_owned()),
        };
        if let Some(error) = error {
            self.failed(format!(
                "cannot note what the program is tried with: {error}"
            ));
        }
        self.note();
        true
    }

    /// Waits for the write that is under way. Whether there was one. Cancel-safe.
    async fn kept(&mut self) -> bool {
        let Some(writing) = &mut self.writing else {
            return false;
        };
        let ended = writing.await.ok();
        self.writing = None;
        self.written(ended);
        true
    }

    /// Waits until what the program was tried with is noted, and the newest is kept, unless that takes too long.
    pub(super) async fn finish(&mut self) {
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
        if let Some((reading, until)) = &mut self.reading {
            let read = tokio::time::timeout_at(*until, reading).await;
            let remembered = read.map(Result::unwrap_or_default).unwrap_or_default();
            self.reading = None;
            return Some(Input::Remembered(Box::new(remembered)));
        }
        if self.noted().await || self.kept().await {
            return None;
        }
        if !self.is_due {
            return std::future::pending().await;
        }
        tokio::time::sleep_until(self.not_before).await;
        self.write();
        None
    }

    fn write(&mut self) {
        self.is_due = false;
        let (Some(cache), Some(keepsake)) = (self.cache.clone(), self.newest.clone()) else {
            return;
        };
        let Keepsake { pod, world, proved } = keepsake;
        let at = clock::wall().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        self.writing = Some(apart("cache", move || {
            let began = clock::boot();
            let ended = cache.keep(&Kept {
                at,
                pod,
                world,
                proved,
            });
            (ended, clock::boot().saturating_sub(began))
        }));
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
