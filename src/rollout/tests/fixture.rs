//! Drives one [`Member`] through its public API, and plays the API server for it.
//!
//! Nothing else acts on its own: a test states each report of the service, and each change that another Pod makes.
//! Every such method passes the change to the member, completes the member's requests, and returns the fixture.

use std::collections::VecDeque;
use std::time::Duration;

use super::{SETTINGS, config_maps};
use crate::{
    AttemptProgress, AttemptSpec, Canary, Cause, CheckResult, ConfigMapRevision,
    ConfigMapRevisionId, ErrorKind, Event, Failure, Group, Input, Load, Local, Member,
    MemberConfig, MemberHealth, Outcome, Output, Owner, Peer, PodId, Promotion, Rejection, Request,
    Response, Role, RolloutError, RolloutState, RolloutWatchUpdate, Row, STATE_ANNOTATION, Scope,
    SecretProgress, SecretsId, Slot, StableTemplate, Stage, StartResult, Starts, TemplateHash,
    TemplateId, Update, Workload, WorkloadKind, WorkloadRef,
};

/// The Pod of the member under test. It has the last name, so it does not wait for the writes of its peers.
pub const ME: &str = "web-2";
/// Another Pod of the group.
pub const PEER: &str = "web-1";
/// The third Pod of the group.
pub const THIRD: &str = "web-0";

/// The Pod template of the stable revision.
pub const OLD: &str = "old";
/// The Pod template of a release.
pub const NEW: &str = "new";

/// The role in the row of a leader that has passed a stability window.
pub const VERIFIED_LEADER: Option<Role> = Some(Role::VerifiedLeader);
/// The role in the row of any other member of a group that elects a leader.
pub const FOLLOWER: Option<Role> = Some(Role::Follower);

/// How far [`Fixture::time_until`] looks ahead. This is longer than any delay in the rules.
const HORIZON: Duration = Duration::from_secs(3600);

/// The content of the ConfigMaps. `A` is stable at first, `B` is an edit, and `C` and `D` are later edits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Revision {
    A,
    B,
    C,
    D,
}

impl Revision {
    fn content(self) -> ConfigMapRevision {
        config_maps("web", &format!("{self:?}"))
    }

    pub fn id(self) -> ConfigMapRevisionId {
        self.content().id()
    }

    pub fn of(id: ConfigMapRevisionId) -> Revision {
        let all = [Revision::A, Revision::B, Revision::C, Revision::D];
        all.into_iter().find(|it| it.id() == id).unwrap()
    }
}

/// The time until a condition holds, if only time passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    Immediately,
    After(Duration),
    Never,
}

/// One member, and everything that it can observe.
pub struct Fixture {
    /// `None` until the first container starts.
    member: Option<Member>,
    config: MemberConfig,
    now: Duration,
    events: Vec<Event>,
    local: Local,
    peers: Vec<Peer>,
    workload: Workload,
    /// The result of a consistent read of the ConfigMaps.
    config_maps: Revision,
    state: RolloutState,
    version: u64,
    is_state_missing: bool,
    rejects_writes: bool,
    /// The `Retry-After` with which the next write fails.
    throttle: Option<Duration>,
}

/// Returns a workload with three Pods of the template `OLD`.
pub fn workload() -> Workload {
    Workload {
        reference: WorkloadRef {
            kind: WorkloadKind::Deployment,
            name: "web".into(),
        },
        template: TemplateId::of(OLD),
        replicas: 3,
        min_ready: Duration::ZERO,
        updated_replicas: None,
        update: None,
    }
}

/// Returns a group without members, in which `A` is stable with that workload.
pub fn stable_group() -> Group {
    let (stable, workload) = (Revision::A.content(), workload());
    Group {
        workload: Some(workload.reference.clone()),
        template: Some(workload.template),
        config_maps: vec!["web".into()],
        secrets: Vec::new(),
        stable: stable.id(),
        stable_template: Some(StableTemplate {
            hash: TemplateHash::of(OLD),
            id: workload.template,
        }),
        stable_context: None,
        previous: None,
        stored_size: Some(stable.size()),
        starts: Starts::new(stable.id()),
        target: stable.id(),
        stage: Stage::Proven,
        canary: None,
        is_release: false,
        released_revision: None,
        replaced: Vec::new(),
        secret_floor: None,
        rejection: None,
        warnings: Vec::new(),
        rows: [].into(),
        startup_change: None,
    }
}

/// Returns the row of a member that works with `A`.
pub fn stable_row() -> Row {
    Row {
        revision: Revision::A.id(),
        slot: None,
        drain: None,
        outcome: Outcome::Applied,
        is_unchanged: false,
        check: CheckResult::Passed,
        secrets: SecretsId::default(),
        load: Load::Loaded,
        role: None,
        is_fallback: true,
        disputes_failure: false,
        exit_fails: false,
        restarts: Some(0),
        template: Some(TemplateId::of(OLD)),
        template_hash: Some(TemplateHash::of(OLD)),
        settings: SETTINGS,
    }
}

/// Returns the configuration of `ME`.
pub fn member_config() -> MemberConfig {
    MemberConfig {
        id: PodId::of(ME),
        long_id: PodId::long(ME),
        name: ME.into(),
        config_maps: vec!["web".into()],
        settings: SETTINGS,
        template_hash: Some(TemplateHash::of(OLD)),
        scope: Scope::Group,
    }
}

/// Returns a failure on this Pod.
pub fn failure(pod: &str, cause: Cause) -> Failure {
    Failure {
        pod: pod.into(),
        reason: "error".into(),
        cause,
        old_workers: 0,
    }
}

/// Returns a Pod whose container has not started. Its two peers work with the stable revision `A`, and the group has
/// one slot.
pub fn new_pod() -> Fixture {
    let fixture = Fixture {
        member: None,
        config: member_config(),
        now: Duration::ZERO,
        events: Vec::new(),
        local: Local {
            latest: Some(Revision::A.content()),
            load: Load::Loaded,
            ..Local::default()
        },
        peers: Vec::new(),
        workload: workload(),
        config_maps: Revision::A,
        state: RolloutState::new(Some(stable_group())),
        version: 0,
        is_state_missing: false,
        rejects_writes: false,
        throttle: None,
    };
    fixture.unready(ME).joins(PEER).joins(THIRD)
}

/// The container, and the passage of time.
impl Fixture {
    /// Changes the properties of the next container.
    pub fn config(mut self, change: impl FnOnce(&mut MemberConfig)) -> Self {
        change(&mut self.config);
        self
    }

    /// Starts a container. If one is running, it is killed, and the next one receives its cache.
    pub fn start(mut self) -> Self {
        let previous = self.member.take();
        let own_copy = previous.as_ref().and_then(|it| it.grant().own_copy);
        let handover = previous.map_or_default(|it| it.handover(false));
        self.local = Local {
            latest: self.local.latest,
            load: Load::Loaded,
            ..Local::default()
        };
        self = self.unready(ME);
        self.member = Some(Member::new(self.config.clone(), own_copy, handover));
        self.send(Input::Local(self.local.clone()));
        self.send(Input::Peers(self.peers.clone()));
        self.send(Input::Workload(Owner::Known(self.workload.clone())));
        self.send(self.watch_update());
        self
    }

    pub fn input(mut self, input: Input) -> Self {
        self.send(input);
        self
    }

    /// Lets time pass.
    pub fn wait(mut self, duration: Duration) -> Self {
        let end = self.now + duration;
        while self.tick(end) {}
        self.now = end;
        self
    }

    /// Lets time pass until the condition holds.
    pub fn time_until(mut self, holds: impl Fn(&Fixture) -> bool) -> When {
        if holds(&self) {
            return When::Immediately;
        }
        let start = self.now;
        while self.tick(start + HORIZON) {
            if holds(&self) {
                return When::After(self.now.saturating_sub(start));
            }
        }
        When::Never
    }

    /// Advances to the member's next deadline, unless that is after `end`. The member gets no other ticks, so a
    /// missing timer fails a test.
    fn tick(&mut self, end: Duration) -> bool {
        let deadline = self.member().next_deadline(self.now);
        let Some(deadline) = deadline.filter(|at| *at <= end) else {
            return false;
        };
        self.now = deadline;
        self.send(Input::Tick);
        true
    }
}

/// The reports of the local service. They concern the revision that the member has granted.
impl Fixture {
    pub fn local(mut self, change: impl FnOnce(&mut Local)) -> Self {
        change(&mut self.local);
        self.send(Input::Local(self.local.clone()));
        self
    }

    /// The user edits the ConfigMaps, and the service observes the edit.
    pub fn edit(self, revision: Revision) -> Self {
        self.unobserved_edit(revision).observes(revision)
    }

    /// The watch of the ConfigMaps delivers a revision, which may be out of date.
    pub fn observes(self, revision: Revision) -> Self {
        self.local(|it| it.latest = Some(revision.content()))
    }

    /// The files are on disk, but the program has not loaded them.
    pub fn writes(self) -> Self {
        let grant = self.member().grant();
        let granted = grant.resolve(self.local.latest.as_ref().unwrap()).cloned();
        self.local(|it| it.written = granted)
    }

    /// The program has started with the files or confirmed their reload, and has passed a health check.
    pub fn healthy(self) -> Self {
        let this = self.writes();
        let (revision, attempt) = (this.revision().id(), this.attempt());
        this.local(|it| {
            if attempt.needs_start || it.started_with.is_none() {
                (it.started_with, it.start_result) = (Some(revision), Some(StartResult::Healthy));
            }
            (it.applied, it.loaded, it.failed_start) = (Some(revision), Some(revision), None);
            it.progress = Some((attempt.number, AttemptProgress::Healthy));
            it.health = MemberHealth::Healthy;
        })
    }

    /// The program exits before it has passed a health check.
    pub fn cannot_start(self) -> Self {
        let this = self.writes();
        let (revision, number) = (this.revision().id(), this.attempt().number);
        let error = AttemptProgress::Error(Cause::Exit, "error".into());
        let this = this.unready(ME);
        this.local(|it| {
            (it.started_with, it.start_result, it.failed_start) = (None, None, Some(revision));
            (it.progress, it.applied) = (Some((number, error)), None);
            it.health = MemberHealth::Failing;
        })
    }

    /// The program is healthy, and the Pod is ready.
    pub fn works(self) -> Self {
        self.healthy().ready(ME)
    }

    /// The service has completed its own stability window.
    pub fn verified(self) -> Self {
        let number = self.attempt().number;
        self.local(|it| it.progress = Some((number, AttemptProgress::Verified)))
    }

    /// The revision has an error. After an exit or bad health, the Pod also becomes unready.
    pub fn fails(self, cause: Cause) -> Self {
        let this = match cause {
            Cause::Rejected => self,
            _ => self.writes(),
        };
        let error = AttemptProgress::Error(cause, "error".into());
        let progress = Some((this.attempt().number, error));
        match cause {
            Cause::Rejected | Cause::Reload => this.local(|it| it.progress = progress),
            Cause::Exit | Cause::Health => this
                .local(|it| {
                    (it.progress, it.applied) = (progress, None);
                    it.health = MemberHealth::Failing;
                })
                .unready(ME),
        }
    }

    /// The endpoints of a bind are invalid with the files on disk.
    pub fn rejects_bind(self) -> Self {
        self.local(|it| {
            it.rejects_bind = true;
            it.load = Load::Rejected(it.written.as_ref().unwrap().id());
            it.rejection = Some(Rejection {
                reason: "no endpoints".into(),
                is_final: false,
            });
        })
    }

    pub fn accepts_bind(self) -> Self {
        self.local(|it| (it.rejects_bind, it.load, it.rejection) = (false, Load::Loaded, None))
    }

    pub fn wants_restart(self) -> Self {
        self.local(|it| it.wants_restart = true)
    }

    /// The planned restart has begun, and the previous program may take this long to exit.
    pub fn drains(self, limit: Duration) -> Self {
        self.local(|it| it.drain = Some(limit)).unready(ME)
    }

    /// The previous program has exited for the planned restart, and the next one is starting.
    pub fn restarts(self) -> Self {
        self.writes().unready(ME).local(|it| {
            (it.wants_restart, it.drain, it.applied) = (false, None, None);
            if it.health == MemberHealth::Healthy {
                it.health = MemberHealth::Starting;
            }
        })
    }

    /// A Secret has new content, which no other Pod has reported.
    pub fn new_secret(self) -> Self {
        self.local(|it| {
            it.secret_changes += 1;
            let uid = it.secret_changes.to_string();
            it.secrets_id = SecretsId::of(&[], [(uid.as_str(), &[].into())]);
            it.secrets = SecretProgress::Waiting;
        })
    }

    pub fn secret_is(self, progress: SecretProgress) -> Self {
        self.local(|it| it.secrets = progress)
    }

    /// The group elects a leader, and this program is promoted.
    pub fn leads(self) -> Self {
        self.local(|it| (it.leader, it.promotion) = (true, Some(Promotion::Promoted)))
    }

    /// The group elects a leader, and this program is not promoted.
    pub fn follows(self) -> Self {
        self.local(|it| (it.leader, it.promotion) = (false, Some(Promotion::Unpromoted)))
    }
}

/// The changes that the user, Kubernetes and the other members make.
impl Fixture {
    /// The user edits the ConfigMaps, but the watch has not delivered the edit.
    pub fn unobserved_edit(mut self, revision: Revision) -> Self {
        self.config_maps = revision;
        self
    }

    pub fn workload(mut self, change: impl FnOnce(&mut Workload)) -> Self {
        change(&mut self.workload);
        self.send(Input::Workload(Owner::Known(self.workload.clone())));
        self
    }

    pub fn update_begins(self, template: &str) -> Self {
        let template = TemplateId::of(template);
        self.workload(|it| (it.template, it.update) = (template, Some(Update::Progressing)))
    }

    pub fn update_ends(self) -> Self {
        self.workload(|it| it.update = None)
    }

    pub fn ready(self, pod: &str) -> Self {
        self.endpoint(pod, true, false)
    }

    pub fn unready(self, pod: &str) -> Self {
        self.endpoint(pod, false, false)
    }

    pub fn terminates(self, pod: &str) -> Self {
        self.endpoint(pod, true, true)
    }

    fn endpoint(mut self, pod: &str, serving: bool, terminating: bool) -> Self {
        self.peers.retain(|peer| peer.name != pod);
        self.peers.push(Peer {
            name: pod.into(),
            id: PodId::of(pod),
            serving,
            terminating,
            restarts: None,
        });
        self.send(Input::Peers(self.peers.clone()));
        self
    }

    /// Another writer replaces the state.
    pub fn state(mut self, next: impl FnOnce(&RolloutState) -> RolloutState) -> Self {
        self.state = next(&self.state);
        self.version += 1;
        self.send(self.watch_update());
        self
    }

    pub fn group(self, change: impl FnOnce(&mut Group)) -> Self {
        let mut group = self.state.group.clone().unwrap();
        change(&mut group);
        self.state(|_| RolloutState::new(Some(group)))
    }

    pub fn row(self, pod: &str, change: impl FnOnce(&mut Row)) -> Self {
        self.group(|it| change(it.rows.get_mut(&PodId::of(pod)).unwrap()))
    }

    /// Another Pod works with the stable revision `A`.
    pub fn joins(self, pod: &str) -> Self {
        self.ready(pod)
            .group(|it| it.rows.extend([(PodId::of(pod), stable_row())]))
    }

    /// Another Pod has an edit. It has no copy of it.
    pub fn runs(self, pod: &str, revision: Revision) -> Self {
        self.row(pod, |it| {
            (it.revision, it.is_fallback) = (revision.id(), false);
        })
    }

    pub fn holds(self, pod: &str, slot: Slot) -> Self {
        self.row(pod, |it| it.slot = Some(slot))
    }

    pub fn frees(self, pod: &str) -> Self {
        self.row(pod, |it| it.slot = None)
    }

    /// Another member makes the last edit the target, with this stage.
    pub fn stage(self, stage: Stage) -> Self {
        let target = self.config_maps.id();
        self.group(|it| (it.target, it.stage, it.canary) = (target, stage, None))
    }

    /// The last edit fails on another Pod.
    pub fn fails_on(self, pod: &str, cause: Cause) -> Self {
        self.stage(Stage::Failed(failure(pod, cause)))
    }

    /// Another Pod becomes the canary for the last edit. It was down if it is unready now.
    pub fn canary_is(self, pod: &str) -> Self {
        let target = self.config_maps;
        let canary = Some(Canary {
            pod: PodId::of(pod),
            was_down: self.peers.iter().any(|it| it.name == pod && !it.serving),
        });
        self.group(|it| it.canary = canary).runs(pod, target)
    }

    pub fn state_is_deleted(mut self) -> Self {
        self.is_state_missing = true;
        self.send(self.watch_update());
        self
    }

    /// The member cannot reach the API server.
    pub fn disconnects(self) -> Self {
        self.input(Input::Observed(RolloutWatchUpdate::Disconnected))
    }

    /// The member cannot reach the API server for this long.
    pub fn outage(self, duration: Duration) -> Self {
        let this = self.disconnects().wait(duration);
        let update = this.watch_update();
        this.input(update)
    }

    pub fn next_write_is_throttled(mut self, retry_after: Duration) -> Self {
        self.throttle = Some(retry_after);
        self
    }

    pub fn writes_are_forbidden(mut self) -> Self {
        self.rejects_writes = true;
        self
    }
}

/// The results.
impl Fixture {
    pub fn member(&self) -> &Member {
        self.member.as_ref().unwrap()
    }

    pub fn attempt(&self) -> AttemptSpec {
        self.member().grant().attempt.unwrap()
    }

    /// Returns the revision that the service must use.
    pub fn revision(&self) -> Revision {
        let grant = self.member().grant();
        let granted = grant.resolve(self.local.latest.as_ref().unwrap());
        Revision::of(granted.unwrap().id())
    }

    pub fn own_copy(&self) -> Option<Revision> {
        Some(Revision::of(self.member().grant().own_copy?.id()))
    }

    /// Returns the group as the API server stores it.
    pub fn stored(&self) -> &Group {
        self.state.group.as_ref().unwrap()
    }

    pub fn own_row(&self) -> Option<&Row> {
        self.stored().rows.get(&self.config.id)
    }

    pub fn slot(&self) -> Option<Slot> {
        self.own_row()?.slot
    }

    pub fn has_failure(&self) -> bool {
        self.stored().failure().is_some()
    }

    pub fn has_reported(&self, event: &Event) -> bool {
        self.events.contains(event)
    }
}

/// The API server. It responds immediately, and its watch of the state has no delay.
impl Fixture {
    /// Passes an input to the member, if it is running, and then the result of each of its requests. A member that is
    /// alone receives no input about the group.
    fn send(&mut self, input: Input) {
        let is_about_group = matches!(
            input,
            Input::Peers(_) | Input::Workload(_) | Input::Observed(_)
        );
        if is_about_group && self.config.scope != Scope::Group {
            return;
        }
        let mut inputs = VecDeque::from([input]);
        for _ in 0..100 {
            let (Some(member), Some(input)) = (&mut self.member, inputs.pop_front()) else {
                return;
            };
            for output in member.step(input, self.now) {
                match output {
                    Output::Event(event) => self.events.push(event),
                    Output::Request(request) => {
                        inputs.push_back(Input::Response(self.respond(request)));
                        inputs.push_back(self.watch_update());
                    }
                }
            }
        }
        panic!("the member keeps sending requests");
    }

    fn respond(&mut self, request: Request) -> Result<Response, RolloutError> {
        assert_eq!(self.config.scope, Scope::Group, "unexpected {request:?}");
        let version = self.version.to_string();
        Ok(match request {
            Request::Write(_) if self.rejects_writes => {
                return Err(RolloutError::new(ErrorKind::Rejected, "forbidden"));
            }
            Request::Write(_) if let Some(retry_after) = self.throttle.take() => {
                let error = RolloutError::new(ErrorKind::Unknown, "too many requests");
                return Err(RolloutError {
                    retry_after,
                    ..error
                });
            }
            Request::Write(patch) => {
                let metadata = &patch.to_json()["metadata"];
                if metadata["resourceVersion"] != version {
                    return Ok(Response::Conflict);
                }
                let annotation = metadata["annotations"][STATE_ANNOTATION].as_str();
                self.state = RolloutState::parse(annotation).unwrap();
                self.version += 1;
                Response::Written
            }
            Request::ConfigMaps => Response::ConfigMaps(Some(self.config_maps.id())),
            Request::Pods => Response::Pods(self.peers.iter().map(|peer| peer.id).collect()),
            // The Role of a small group does not cover the reports.
            Request::State
            | Request::ReadShard(_)
            | Request::CreateShard(_)
            | Request::PatchShard(_)
            | Request::Survey => {
                return Err(RolloutError::new(ErrorKind::Rejected, "forbidden"));
            }
            // The revisions have become stable in alphabetical order.
            Request::Predecessors {
                revision, started, ..
            } => {
                let older = [Revision::C, Revision::B, Revision::A].into_iter();
                let older = older.filter(|it| {
                    *it < Revision::of(revision)
                        && started.is_none_or(|started| Revision::of(started) <= *it)
                });
                Response::Predecessors(revision, older.map(Revision::content).collect())
            }
            Request::StoredCopy(id) => {
                Response::StoredCopy(version, Ok(Revision::of(id).content()))
            }
        })
    }

    fn watch_update(&self) -> Input {
        Input::Observed(if self.is_state_missing {
            RolloutWatchUpdate::Unusable(RolloutError::new(ErrorKind::Missing, "not found"))
        } else {
            RolloutWatchUpdate::Present {
                version: self.version.to_string(),
                state: Ok(self.state.clone()),
            }
        })
    }
}
