//! Observes the evidence that a reload waits for: the program's signal handler, `reconfigure-confirm` or
//! `reconfigure-error`.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, pending};
use kubesup_lifecycle::Event;
use kubesup_os::process::{Occurrences, Sought, TextWatch, new_worker, signal_handler};
use kubesup_service::Service;
use kubesup_settings::{Confirmation, Reconfigure, Settings};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Jobs;

/// The kind of evidence, and the time from which it counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Evidence {
    Startup(Duration),
    Confirmation(Duration),
    Refusal(Duration),
}

/// The current wait for one kind of evidence, if any.
#[derive(Default)]
struct Wait(Option<(Evidence, LocalBoxFuture<'static, Event>)>);

impl Wait {
    fn follow(
        &mut self,
        awaited: Option<Evidence>,
        begin: impl FnOnce(Evidence) -> LocalBoxFuture<'static, Event>,
    ) {
        if self.0.as_ref().map(|(current, _)| *current) != awaited {
            self.0 = awaited.map(|it| (it, begin(it)));
        }
    }

    async fn next(&mut self) -> Event {
        let Some((_, event)) = &mut self.0 else {
            return pending().await;
        };
        let event = event.await;
        self.0 = None;
        event
    }
}

/// The waits for the result of a reload.
#[derive(Default)]
pub(crate) struct AwaitedConfirmation {
    success: Wait,
    refusal: Wait,
}

impl AwaitedConfirmation {
    /// Begins or ends the waits, as the service requires. The service's times are relative to `start`.
    pub(crate) fn follow(&mut self, service: &Service, jobs: &Jobs, start: Instant) {
        let begin = |evidence| jobs.observe(evidence, service.settings(), start);
        let confirmation = service.awaited_confirmation().map(Evidence::Confirmation);
        let startup = service.awaited_startup().map(Evidence::Startup);
        self.success.follow(confirmation.or(startup), begin);
        self.refusal
            .follow(service.awaited_refusal().map(Evidence::Refusal), begin);
    }

    /// Waits for the next evidence. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Event {
        tokio::select! {
            biased;
            event = self.refusal.next() => event,
            event = self.success.next() => event,
        }
    }
}

impl Jobs {
    /// Returns the searches in the program's output.
    pub(super) fn text_watches(&self, settings: &Settings) -> Vec<TextWatch> {
        let confirmation = match &settings.reconfigure_confirm {
            Some(Confirmation::Output(text)) => Some(Sought::Text(text.clone())),
            Some(Confirmation::Line(pattern)) => Some(Sought::Line(pattern.clone())),
            Some(Confirmation::Workers) | None => None,
        };
        let refusal = settings.reconfigure_error.clone().map(Sought::Line);
        [
            (confirmation, &self.confirmations),
            (refusal, &self.refusals),
        ]
        .into_iter()
        .filter_map(|(sought, found)| {
            Some(TextWatch {
                sought: sought?,
                found: found.clone(),
            })
        })
        .collect()
    }

    /// Returns a future with the event that reports the evidence.
    fn observe(
        &self,
        evidence: Evidence,
        settings: &Settings,
        start: Instant,
    ) -> LocalBoxFuture<'static, Event> {
        match evidence {
            Evidence::Startup(since) => {
                let startup = self.startup(settings, start + since);
                startup.map(|()| Event::StartupObserved).boxed_local()
            }
            Evidence::Confirmation(since) => {
                let confirmation = self.confirmation(settings, start + since);
                confirmation
                    .map(move |()| Event::Confirmed { since })
                    .boxed_local()
            }
            Evidence::Refusal(since) => {
                let refusal = first_occurrence(self.refusals.subscribe(), start + since);
                refusal
                    .map(move |line| Event::Refused { since, line })
                    .boxed_local()
            }
        }
    }

    /// Returns a future that completes if the program handles its reload signal at this time or later. With another
    /// reload method, the first workers or the output of the startup are the evidence.
    fn startup(&self, settings: &Settings, since: Instant) -> LocalBoxFuture<'static, ()> {
        match (&settings.reconfigure, self.main_pid()) {
            (Some(Reconfigure::Signal(signal)), Some(main)) => {
                signal_handler(main, *signal, since).boxed_local()
            }
            _ => self.confirmation(settings, since),
        }
    }

    /// Returns a future that completes if there is a confirmation from this time or later.
    fn confirmation(&self, settings: &Settings, since: Instant) -> LocalBoxFuture<'static, ()> {
        match (&settings.reconfigure_confirm, self.main_pid()) {
            (Some(Confirmation::Workers), Some(main)) => new_worker(main, since).boxed_local(),
            (Some(Confirmation::Output(_) | Confirmation::Line(_)), Some(_)) => {
                first_occurrence(self.confirmations.subscribe(), since)
                    .map(drop)
                    .boxed_local()
            }
            (None, _) | (_, None) => pending().boxed_local(),
        }
    }
}

/// Waits for the first text that the program has printed at this time or later.
async fn first_occurrence(mut found: watch::Receiver<Occurrences>, since: Instant) -> String {
    loop {
        if let Some(first) = found.borrow_and_update().iter().find(|it| it.at >= since) {
            return first.text.clone();
        }
        if found.changed().await.is_err() {
            return pending().await;
        }
    }
}
