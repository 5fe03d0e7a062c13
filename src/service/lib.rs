//! Owns what one service does, as one pure state machine: from what is observed, rendered, written, signalled and ended, and from
//! the time, to what is to be rendered, written, started, signalled and said. Never does any of it: the supervisor executes its
//! [`Output`]s and feeds [`Input`]s back.
//!
//! # Theory of operation
//!
//! Every [`Service::step`] first looks at the lead, since whoever stood still may have lost it; then takes in its input; then does
//! what is due by now; then looks at the lead again. So no timer needs an input of its own to be seen, and no order of inputs
//! lets a program lead longer than it may.
//!
//! ```text
//! Observed ─▶ fold ─▶ settle ─▶ Render ─▶ Made ─▶ (Check ─▶ Checked) ─▶ Write ─▶ Written ─▶ start gate ─▶ life cycle ─▶ Run
//!                                 ▲                                                                          ▲
//!                        leadership: a lead that begins, or ends ────────────────────────────────────────────┘ demotion, kill
//! ```

pub mod announce;
mod beginning;
mod binds;
mod demotion;
mod edits;
mod ending;
mod fallback;
mod gate;
pub mod history;
mod in_force;
mod inputs;
mod leadership;
mod offline;
mod orders;
mod paths;
mod policy;
mod reasons;
mod rendering;
mod request;
mod secrets;
pub mod snapshot;
pub mod status_body;
mod story;
mod suitability;
pub mod termination;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
#[cfg(test)]
mod tests;
mod timers;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::history::History;
use crate::snapshot::{Known, Revisions, Snapshot};
use edits::Edits;
use ending::End;
use fallback::Fallback;
pub use fallback::Suspect;
pub use gate::StartGate;
use in_force::InForce;
use kubesup_common::excerpt;
pub use kubesup_common::line::{Level, Line};
use kubesup_common::paths::Paths;
use kubesup_common::settings::{Settings, SignalTo, TerminationLog};
use kubesup_election::{self as election, Moment, Role, Stand};
use kubesup_lifecycle::order::{Answer, Order};
use kubesup_lifecycle::settle::Settle;
use kubesup_lifecycle::suitability::SuitabilityHook;
use kubesup_lifecycle::{Command, Event, Lifecycle, Now};
use kubesup_render::package::{Base, OwnLayers, UserToml};
use kubesup_render::revision::Revision;
use kubesup_state::{Departing, Fold, Observation, View, Wanted, World};
use leadership::Leadership;
pub use leadership::{Electorate, LeaseNews, Sight};
use offline::Offline;
pub use offline::{Keepsake, OnTrial, Remembered};
use orders::Orders;
pub use paths::{paths, user_toml};
use policy::policy;
use rendering::Rendering;
pub use request::{Made, Request};
use secrets::RecentSecrets;
pub use story::Measure;
use story::Story;
use waiting::Waiting;

/// One moment, as each clock shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Clocks {
    /// For everything but the lead.
    pub life: Now,
    /// For the lead: it runs through suspend.
    pub lead: Moment,
}

/// What happened.
#[derive(Debug)]
pub enum Input {
    /// This was observed, in this order.
    Observed(Vec<Observation>),
    /// Something was heard of the group's Lease.
    Lease(LeaseNews),
    /// What an earlier start has left is read, after [`Service::await_memory`].
    Remembered(Box<Remembered>),
    /// The package directory is read, or why it cannot be.
    Package(Base),
    /// `user.toml` says something else.
    UserToml(UserToml),
    /// Answers [`Output::LookAgain`].
    LookedAgain(UserToml),
    /// Answers [`Output::KeepHistory`]: what was kept there. What is rendered meanwhile waits for it.
    Recalled(Vec<u8>),
    /// Answers [`Output::Render`].
    Made(Made),
    /// Answers [`Output::Check`]: the end of the hook, or why the files could not be laid out for it, one line each.
    Checked(Result<Event, Vec<String>>),
    /// Answers [`Output::Write`]: what came of it.
    Written(Result<Written, Unwritten>),
    /// What became of an [`Output::Run`] or an [`Output::Drain`].
    Happened(Event),
    /// The `suitability` hook has ended, with this on its stdout.
    Assessed {
        /// Its end.
        ended: Event,
        /// The end of its stdout.
        stdout: String,
    },
    /// A signal came.
    Signal(Signal),
    /// An operator asks for this; answered by [`Output::Answer`], once.
    Ordered {
        /// The number of the answer.
        number: u64,
        /// What.
        order: Order,
    },
    /// Another part has failed: as a TERM.
    Shutdown,
    /// Time has passed; see [`Service::due`].
    Tick,
}

/// What a signal to kubesup means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// Render anew.
    Hangup,
    /// Stop.
    Stop(i32),
    /// For the main process.
    Forward(i32),
}

/// A revision that has come to disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Written {
    /// Service files are others than before.
    pub service_files: bool,
    /// The `install` hook has succeeded for this package before.
    pub installed: bool,
    /// Files that somebody else has changed or removed, and that stay so until the next start.
    pub drifted: Vec<String>,
}

/// A revision that could not be brought to disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unwritten {
    /// Why, one line each.
    pub problems: Vec<String>,
    /// Some of its files may be there all the same: it failed when they had begun to take their places.
    pub in_part: bool,
}

/// What the supervisor is to do, in this order.
#[derive(Debug)]
pub enum Output {
    /// Make a revision, apart from the thread that supervises; answered by [`Input::Made`]. One at a time.
    Render(Box<Request>),
    /// Nobody waits for the revision that is being made: it may end as soon as it can, and still answers.
    GiveUpRendering,
    /// Lay out this revision in a directory of its own and run its `check` hook there; answered by [`Input::Checked`]. One at a time.
    Check(Write),
    /// Bring a revision to disk, where it differs; answered by [`Input::Written`]. One at a time, and nothing is started meanwhile.
    Write(Write),
    /// Do this with the service's processes.
    Run(Command),
    /// Pass a signal on to the main process.
    Forward {
        /// Which.
        signal: i32,
        /// Who of it.
        to: SignalTo,
    },
    /// Have the endpoints of the Pod of this UID watched; answered by `Event::Drained`.
    Drain(String),
    /// Follow `user.toml` there from now on.
    FollowUserToml(PathBuf),
    /// Keep the history in this service's directory from now on; answered by [`Input::Recalled`].
    KeepHistory(PathBuf),
    /// Somebody may have changed what is on disk: compare with the files themselves at the next write, and read `user.toml`.
    LookAgain,
    /// No change of a file means anything any more.
    StopWatchingFiles,
    /// These signals mean stop too.
    StopAt(Vec<i32>),
    /// Do this with the group's Lease.
    Lease(LeaseRequest),
    /// Count this.
    Measure(Measure),
    /// Tell the operator.
    Say(Line),
    /// This came of the order with this number.
    Answer(u64, Answer),
    /// Leave this where Kubernetes reads why a container has ended.
    TerminationMessage(TerminationLog, String),
    /// It is over: end kubesup with this code.
    Exit(i32),
}

/// What is to be done with the group's Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseRequest {
    /// Follow it from now on, and tell what is seen by [`Input::Lease`].
    Follow(Stand),
    /// Write it; answered by [`LeaseNews::Written`] within the retry period. One at a time.
    Write {
        /// What.
        write: election::Write,
        /// What a renewal notes: the term and its fence.
        fence: Option<(u64, String)>,
    },
    /// Read it from the API server's store, and not from a cache; answered by [`LeaseNews::Read`] within the retry period.
    Read(u64),
}

/// A revision on its way to disk.
#[derive(Debug, Clone)]
pub struct Write {
    /// The rendered files, and the package they are of.
    pub revision: Arc<Revision>,
    /// Has the service files.
    pub world: Arc<World>,
    /// Who runs the service.
    pub settings: Arc<Settings>,
    /// Where it lives.
    pub paths: Paths,
}

/// What the service is begun with.
#[derive(Debug)]
pub struct Beginning {
    /// Folds what is observed.
    pub fold: Fold,
    /// Settings until the own Pod is known.
    pub settings: Settings,
    /// The package directory.
    pub base: Base,
    /// The environment of kubesup, where configuration layers may be.
    pub variables: BTreeMap<String, String>,
    /// Where HTTP listens.
    pub http: Option<SocketAddr>,
    /// Whether there are endpoints to drain.
    pub drains: Drains,
    /// Who else would lead.
    pub electorate: Electorate,
}

/// Whether a stop waits for endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drains {
    /// In a cluster.
    Yes,
    /// Without one.
    No,
}

/// What one service does. See the module's theory of operation.
#[derive(Debug)]
pub struct Service {
    fold: Fold,
    view: Arc<View>,
    /// Which inputs of it are taken in.
    edits: Edits,
    /// Warnings of the view that were said.
    warned: BTreeSet<String>,
    base: Base,
    own: OwnLayers,
    settle: Settle,
    gate: StartGate,
    rendering: Rendering,
    in_force: InForce,
    revisions: Revisions,
    /// The revision that the life cycle has been given last.
    given: Option<Known>,
    /// What was in force when the main process was started: it has the values of that time.
    started_with: Option<Arc<snapshot::Service>>,
    recent_secrets: RecentSecrets,
    /// The logs of the health check are an earlier container's, whose Secrets are not known.
    has_former_logs: bool,
    fallback: Fallback,
    offline: Offline,
    life: Lifecycle,
    leadership: Leadership,
    electorate: Electorate,
    suitability: SuitabilityHook,
    departing: Option<Departing>,
    end: End,
    drains: Drains,
    story: Story,
    /// What operators have asked for and wait for.
    orders: Orders,
    /// What keeps it from going on, as far as the log has it.
    waiting: Waiting,
    /// Files are followed still.
    follows_files: bool,
    /// Signals that mean stop beside the usual ones, as they were told last.
    stop_signals: Vec<i32>,
    outputs: Vec<Output>,
    due: Option<Duration>,
}

impl Service {
    /// Nothing has happened yet.
    pub fn new(beginning: Beginning) -> Service {
        let Beginning {
            fold,
            settings,
            base,
            variables,
            http,
            drains,
            electorate,
        } = beginning;
        let mut settle = Settle::default();
        settle.changed(Duration::ZERO);
        Service {
            fold,
            view: Arc::default(),
            edits: Edits::default(),
            warned: BTreeSet::new(),
            base,
            own: OwnLayers::new(variables),
            settle,
            gate: StartGate::default(),
            rendering: Rendering::default(),
            life: Lifecycle::new(policy(&Arc::new(settings.clone()), None, None)),
            in_force: InForce::new(settings, http),
            revisions: Revisions::default(),
            given: None,
            started_with: None,
            has_former_logs: true,
            recent_secrets: RecentSecrets::default(),
            fallback: Fallback::default(),
            offline: Offline::default(),
            leadership: Leadership::new(),
            electorate,
            suitability: SuitabilityHook::default(),
            departing: None,
            end: End::default(),
            drains,
            story: Story::default(),
            orders: Orders::default(),
            waiting: Waiting::default(),
            follows_files: true,
            stop_signals: Vec::new(),
            outputs: Vec::new(),
            due: Some(Duration::ZERO),
        }
    }

    /// Takes in what happened and says what to do.
    pub fn step(&mut self, input: Input, clocks: Clocks) -> Vec<Output> {
        // Before anything else: whoever stood still may have lost the lead meanwhile.
        self.obey_election(clocks);
        self.take(input, clocks);
        self.on_time(clocks);
        self.stop_watching_files();
        self.story.publish();
        self.due = self.next_deadline(clocks);
        std::mem::take(&mut self.outputs)
    }

    fn take(&mut self, input: Input, clocks: Clocks) {
        match input {
            Input::Observed(observations) => self.observe(observations, clocks),
            Input::Lease(news) => self.hear_of_the_lease(news, clocks),
            Input::Remembered(remembered) => self.remember(*remembered, clocks),
            Input::Package(base) => {
                self.base = base;
                self.settle.changed(clocks.life.mono);
            }
            Input::UserToml(text) => {
                self.own.user = Some(text);
                self.settle.changed(clocks.life.mono);
            }
            Input::LookedAgain(text) => {
                self.own.user = Some(text);
                self.forgive();
                self.render(clocks);
            }
            Input::Recalled(record) => self.on_recalled(&record, clocks),
            Input::Made(made) => self.on_made(made, clocks),
            Input::Checked(ended) => self.on_checked(ended, clocks),
            Input::Written(written) => self.on_written(written, clocks),
            Input::Happened(event) => self.on_happened(event, clocks),
            Input::Assessed { ended, stdout } => self.on_assessed(&ended, &stdout, clocks),
            Input::Signal(signal) => self.on_signal(signal, clocks),
            Input::Ordered { number, order } => self.on_order(number, order, clocks),
            Input::Shutdown => self.shut_down(clocks),
            Input::Tick => {}
        }
    }

    /// When [`Input::Tick`] is due, on the clock of the life cycle; `None`: only something else that happens matters.
    pub fn due(&self) -> Option<Duration> {
        self.due
    }

    /// Tells the life cycle of something, and passes on what it asks for.
    fn feed(&mut self, event: Event, clocks: Clocks) {
        let mut next = Some(event);
        while let Some(event) = next.take() {
            let commands = self.life.step(event.clone(), clocks.life);
            self.story
                .stepped(&event, &commands, clocks.life, &mut self.outputs);
            let failure = self.follow_the_program(&event, &commands, clocks);
            self.answer_orders(&event, &commands);
            for command in commands {
                match command {
                    Command::Tell(notice) => self.tell(&notice),
                    Command::Decided(_)
                    | Command::Concluded(_)
                    | Command::Took(_)
                    | Command::Checked => {}
                    Command::Finish { code } => self.finish(code, clocks),
                    Command::Drain => next = self.begin_drain(),
                    Command::Restore => {
                        self.in_force.restored();
                        self.outputs.push(Output::Run(command));
                    }
                    Command::Sweep { scope, .. } => {
                        self.before_sweep(scope, clocks);
                        self.outputs.push(Output::Run(command));
                    }
                    command => self.outputs.push(Output::Run(command)),
                }
            }
            if let Some(failure) = failure {
                self.after_a_failure(&failure, clocks);
            }
        }
    }

    /// Why the newest is not in force, one line each.
    fn rejections(&self) -> Vec<String> {
        let lines = self.fallback.line().into_iter();
        let rejections = self.in_force.rejections();
        let refresh_errors = self.rendering.refresh_errors().iter();
        let refresh_errors = refresh_errors.filter(|error| !rejections.contains(error));
        lines
            .chain(rejections)
            .chain(refresh_errors)
            .cloned()
            .collect()
    }

    fn say(&mut self, line: Line) {
        self.outputs.push(Output::Say(line));
    }

    /// What readers see.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            view: Arc::clone(&self.view),
            service: self.in_force.service().cloned(),
            recent_secrets: Arc::clone(self.recent_secrets.all()),
            has_former_logs: self.has_former_logs,
            status: self.life.status(),
            history: self.story.published(),
            role: self.role(),
            revisions: self.revisions.clone(),
            binds: self.in_force.binds().to_vec(),
            waiting_for_binds: self.gate == StartGate::WaitsForBinds,
            checking: self.rendering.check_late_at().is_some(),
            rejections: self.rejections(),
            drifted: excerpt::lines(self.in_force.drifted()),
            pending: excerpt::lines(&self.in_force.pending(&self.view)),
            waiting: self.waiting.lasting().map(str::to_owned).collect(),
        }
    }

    /// What was done, and why.
    pub fn history(&self) -> &History {
        self.story.history()
    }

    /// The watches that are needed.
    pub fn wanted(&self) -> &Wanted {
        self.fold.watches()
    }

    /// What the own Pod's label is to say; `None`: nobody keeps it.
    pub fn role(&self) -> Option<Role> {
        self.leadership.role(self.led_by())
    }

    /// The settings in force.
    pub fn settings(&self) -> &Arc<Settings> {
        self.in_force.settings()
    }

    /// The service in force: what processes are started with.
    pub fn in_force(&self) -> Option<&Arc<snapshot::Service>> {
        self.in_force.service()
    }

    /// A stop is under way, or waits for the lead to be given up.
    pub fn is_stopping(&self) -> bool {
        self.life.is_stopping() || self.end != End::No
    }
}
