//! Observes the evidence in `reconfigure-confirm` while the lifecycle waits for it.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, pending};
use kubesup_lifecycle::Event;
use kubesup_os::process::{TextWatch, new_worker};
use kubesup_service::Service;
use kubesup_settings::{Confirmation, Settings};
use tokio::time::Instant;

use super::Jobs;

/// The wait for a confirmation, if any, and the time from which evidence counts.
#[derive(Default)]
pub(crate) struct AwaitedConfirmation(Option<(Duration, LocalBoxFuture<'static, ()>)>);

impl AwaitedConfirmation {
    /// Begins or ends the wait, as the service requires. The service's times are relative to `start`.
    pub(crate) fn follow(&mut self, service: &Service, jobs: &Jobs, start: Instant) {
        let wanted = service.awaited_confirmation();
        if wanted != self.0.as_ref().map(|(since, _)| *since) {
            self.0 = wanted.map(|since| (since, jobs.evidence(service.settings(), start + since)));
        }
    }

    /// Waits for the confirmation. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Event {
        let Some((since, evidence)) = &mut self.0 else {
            return pending().await;
        };
        evidence.await;
        let event = Event::Confirmed { since: *since };
        self.0 = None;
        event
    }
}

impl Jobs {
    /// Returns the text to find in the program's output.
    pub(super) fn text_watch(&self, settings: &Settings) -> Option<TextWatch> {
        match settings.reconfigure_confirm.as_ref()? {
            Confirmation::Output(text) => Some(TextWatch {
                text: text.clone(),
                printed_at: self.printed_at.clone(),
            }),
            Confirmation::Workers => None,
        }
    }

    /// Returns a future that completes if there is evidence from this time or later.
    fn evidence(&self, settings: &Settings, since: Instant) -> LocalBoxFuture<'static, ()> {
        match (&settings.reconfigure_confirm, self.main_pid()) {
            (Some(Confirmation::Workers), Some(main)) => new_worker(main, since).boxed_local(),
            (Some(Confirmation::Output(_)), Some(_)) => {
                let mut printed_at = self.printed_at.subscribe();
                Box::pin(async move {
                    if printed_at.wait_for(|at| *at >= Some(since)).await.is_err() {
                        pending::<()>().await;
                    }
                })
            }
            (None, _) | (_, None) => pending().boxed_local(),
        }
    }
}
