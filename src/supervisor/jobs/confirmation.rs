//! Observes the evidence that a reload waits for: the program's signal handler, or `reconfigure-confirm`.

use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, pending};
use kubesup_lifecycle::Event;
use kubesup_os::process::{TextWatch, new_worker, signal_handler};
use kubesup_service::Service;
use kubesup_settings::{Confirmation, Reconfigure, Settings};
use tokio::time::Instant;

use super::Jobs;

/// The current wait, if any, and the event that reports its end.
#[derive(Default)]
pub(crate) struct AwaitedConfirmation(Option<(Event, LocalBoxFuture<'static, ()>)>);

impl AwaitedConfirmation {
    /// Begins or ends the wait, as the service requires. The service's times are relative to `start`.
    pub(crate) fn follow(&mut self, service: &Service, jobs: &Jobs, start: Instant) {
        let (event, since) = match (service.awaited_confirmation(), service.awaited_startup()) {
            (Some(since), _) => (Event::Confirmed { since }, start + since),
            (None, Some(since)) => (Event::StartupObserved, start + since),
            (None, None) => {
                self.0 = None;
                return;
            }
        };
        if self.0.as_ref().is_none_or(|(awaited, _)| *awaited != event) {
            let evidence = match event {
                Event::StartupObserved => jobs.startup(service.settings(), since),
                _ => jobs.evidence(service.settings(), since),
            };
            self.0 = Some((event, evidence));
        }
    }

    /// Waits for the confirmation. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Event {
        let Some((event, evidence)) = &mut self.0 else {
            return pending().await;
        };
        evidence.await;
        let event = event.clone();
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

    /// Returns a future that completes if the program handles its reload signal at this time or later. With another
    /// reload method, the first workers or the output of the startup are the evidence.
    fn startup(&self, settings: &Settings, since: Instant) -> LocalBoxFuture<'static, ()> {
        match (&settings.reconfigure, self.main_pid()) {
            (Some(Reconfigure::Signal(signal)), Some(main)) => {
                signal_handler(main, *signal, since).boxed_local()
            }
            _ => self.evidence(settings, since),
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
