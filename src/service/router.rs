//! Defines [`Service`], which routes messages between the components.
//!
//! Each file calls only the files after it in this list: this file, `inputs`, `election`, `dispatch`, `blockers` and
//! `views`. No component calls the service.

/// Returns the `Facts` of a service. Unlike a method, it leaves the other fields free for a mutable borrow.
macro_rules! facts {
    ($service:ident) => {
        $crate::configuration::Facts {
            clocks: $service.clocks,
            observed: $service.observer.observed(),
            store: $service.observer.store(),
            program: &$service.lifecycle,
            leadership: &$service.leadership,
            is_ending: $service.is_ending(),
            is_loading: $service.is_loading(),
        }
    };
}

mod blockers;
mod dispatch;
mod election;
mod inputs;
mod views;

use std::time::Duration;

use kubesup_lifecycle::suitability::SuitabilityHook;
use kubesup_lifecycle::{Drained, Event, Lifecycle};

use crate::blocker_log::{BlockerLog, RejectionLog};
use crate::configuration::{self, Configuration, RestartTurn};
use crate::control::PendingRequests;
use crate::leadership::{InputSource, Leadership};
use crate::observer::Observer;
use crate::planned_restart::{GateAction, RestartGate};
use crate::policy::policy;
use crate::recorder::Recorder;
use crate::rollout::Rollout;
use crate::secrets::KnownSecrets;
use crate::shutdown::ShutdownState;
use crate::{Clocks, DrainMode, ElectionMode, Input, Output, ServiceParams};

/// The maximum interval between checks of the leadership clock.
///
/// Timers do not advance during system suspend, but the Lease still expires.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of rounds in one step.
///
/// The longest chain of reactions, from a failure to the render of its rollback, takes three rounds.
/// At the limit, the remaining work is done in the next step.
const MAX_ROUNDS: usize = 8;

/// The state machine of one service. See the crate documentation.
#[derive(Debug)]
pub struct Service {
    observer: Observer,
    pub(crate) configuration: Configuration,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) leadership: Leadership,
    rollout: Box<Rollout>,
    restart_gate: RestartGate,
    suitability: SuitabilityHook,
    shutdown: ShutdownState,
    control: PendingRequests,
    secrets: KnownSecrets,
    recorder: Recorder,
    blocker_log: BlockerLog,
    rejection_log: RejectionLog,
    pub(crate) election_mode: ElectionMode,
    pub(crate) drains: DrainMode,
    /// Whether a drain waits for this Pod's own status, because the group is too large to list the endpoints.
    drains_by_status: bool,
    /// The additional stop signals that were last sent to the supervisor.
    stop_signals: Vec<i32>,
    /// The time of the current or the last step.
    clocks: Clocks,
    /// The number of workers from before the last reload that are still running.
    old_workers: usize,
    outputs: Vec<Output>,
}

impl Service {
    /// Creates a service that has not received any input.
    pub fn new(params: ServiceParams) -> Service {
        let configuration =
            Configuration::new(params.settings, params.base, params.variables, params.http);
        let mut leadership = Leadership::new();
        leadership.set_input_source(InputSource::Cached);
        Service {
            observer: Observer::new(params.store),
            lifecycle: Lifecycle::new(policy(configuration.settings(), None, None)),
            configuration,
            leadership,
            rollout: Box::default(),
            restart_gate: RestartGate::default(),
            suitability: SuitabilityHook::default(),
            shutdown: ShutdownState::default(),
            control: PendingRequests::default(),
            secrets: KnownSecrets::default(),
            recorder: Recorder::default(),
            blocker_log: BlockerLog::default(),
            rejection_log: RejectionLog::default(),
            election_mode: params.election_mode,
            drains: params.drains,
            drains_by_status: false,
            stop_signals: Vec::new(),
            clocks: Clocks::default(),
            old_workers: 0,
            outputs: Vec::new(),
        }
    }

    /// Delays the first render until [`Input::CacheLoaded`] arrives.
    pub fn await_cache(&mut self) {
        self.observer.await_cache();
    }

    /// Handles one input and returns the actions to execute.
    pub fn step(&mut self, input: Input, clocks: Clocks) -> Vec<Output> {
        self.clocks = clocks;
        // Check leadership first: the Lease may have expired while kubesup was suspended.
        self.apply_election();
        self.handle_input(input);
        let now = self.now();
        self.observer.tick(now, &mut self.outputs);
        self.follow_group_size();
        self.follow_termination();
        if self.lifecycle.next_deadline().is_some_and(|at| at <= now) {
            self.feed(Event::Tick);
        }
        self.run_suitability_hook();
        for _ in 0..MAX_ROUNDS {
            if !self.run_round() {
                break;
            }
        }
        self.log_blockers();
        self.recorder.publish();
        std::mem::take(&mut self.outputs)
    }

    /// Returns when the next [`Input::Tick`] is due on the lifecycle clock, or `None` if no timer is set.
    pub fn due(&self) -> Option<Duration> {
        let leadership = self.leadership.next_deadline().map(|at| {
            let left = at.saturating_sub(self.clocks.leadership.boot);
            self.now() + left.min(POLL_INTERVAL)
        });
        let deadlines = [
            self.observer.next_deadline(),
            self.configuration.next_deadline(),
            self.lifecycle.next_deadline(),
            leadership,
            self.rollout.next_deadline(),
            self.restart_gate.next_deadline(),
            self.suitability.next_deadline(),
            self.shutdown.until(),
            self.blocker_log.next_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Lets each component react to the state of the others. Returns whether another round must follow.
    fn run_round(&mut self) -> bool {
        self.apply_election();
        self.feed(Event::Election(self.leadership.progress(self.clocks)));
        let has_configured = self.configure(configuration::Input::Tick);
        let has_granted = self.advance_rollout();
        let has_resized = self.follow_group_size();
        self.follow_own_status();
        self.report_verification();
        // The configuration must follow a new grant before the program restarts.
        has_granted
            || self.gate_restart()
            || self.resume_control_requests()
            || has_configured
            || has_resized
    }

    /// Watches the peers only if the group is small or this Pod needs them. Returns whether that has changed.
    fn follow_group_size(&mut self) -> bool {
        if !matches!(self.election_mode, ElectionMode::Group { .. }) {
            return false;
        }
        let (now, observed) = (self.now(), self.observer.observed());
        if !self.configuration.is_pinned() {
            // The first cluster state depends on the size of the group.
            let settings = observed.startup_settings.as_deref();
            let settings = settings.or(observed.settings.as_deref());
            let settings = settings.filter(|_| !self.configuration.is_task(observed));
            self.rollout
                .watch(settings, observed, now, &mut self.outputs);
        }
        let needs_peers = self.configuration.needs_peers();
        let mode = self.rollout.peer_mode(needs_peers, observed, now);
        self.observer.probe_rollout_state(&mut self.outputs);
        self.observer.set_peer_mode(mode, &mut self.outputs)
    }

    /// Ends a drain without EndpointSlices once this Pod is terminating or not ready. Its endpoints follow that status.
    fn follow_own_status(&mut self) {
        let is_serving =
            self.observer.store().is_pod_ready() && self.observer.termination().is_none();
        if self.drains_by_status && !is_serving {
            self.drains_by_status = false;
            self.feed(Event::Drained(Drained::NotServing));
        }
    }

    /// Reports to the rollout, and passes its decisions to the configuration. Returns whether they have changed.
    fn advance_rollout(&mut self) -> bool {
        let (facts, wants_slot) = (facts!(self), self.restart_gate.wants_slot());
        let rollout = &mut self.rollout;
        let grant = rollout.advance(&self.configuration, &facts, wants_slot, &mut self.outputs);
        let admits_secrets = rollout.admits_secrets();
        let has_changed = grant.is_some() || admits_secrets;
        for input in grant
            .into_iter()
            .chain(admits_secrets.then_some(configuration::Input::AdmitSecrets))
        {
            self.configure(input);
        }
        has_changed
    }

    /// Lets a planned restart proceed as soon as the group allows it. Returns whether it has proceeded.
    fn gate_restart(&mut self) -> bool {
        match self.ask_gate(RestartGate::advance) {
            GateAction::Nothing => return false,
            // The rollout must learn that this member no longer needs its slot.
            GateAction::Canceled => {}
            GateAction::ReleaseEdit => {
                self.configure(configuration::Input::Restart(RestartTurn::Now));
            }
            GateAction::StepDown => return self.leadership.step_down_for_restart(),
            GateAction::Restart(permit) => self.feed(Event::RestartPermitted(permit)),
        }
        true
    }

    /// Sends the control requests that waited for a retry. Returns whether any request was waiting.
    fn resume_control_requests(&mut self) -> bool {
        let configuration = &self.configuration;
        let has_retried =
            configuration.is_settled(self.now()) && !configuration.has_new_candidate();
        if !has_retried && !configuration.is_frozen(&self.facts()) {
            return false;
        }
        let deferred = self.control.take_deferred();
        for (number, request) in &deferred {
            self.send_request(*number, *request);
        }
        !deferred.is_empty()
    }
}
