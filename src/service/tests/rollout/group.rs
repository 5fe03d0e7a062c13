//! Simulates the Pods of a group, their EndpointSlice and the state object.

use k8s_openapi::ByteString;
use kubesup_rollout::{
    ConfigMapRevision, Owner, PodId, Request, Response, RolloutPhase, RolloutState,
    RolloutWatchUpdate, STATE_ANNOTATION, StoredCopyError, Update, Workload, WorkloadKind,
    WorkloadRef, stored_copy_key,
};

use super::super::pod::{Content, Edit, Pod};
use super::super::*;

const FLAGS: [(Key, &str); 4] = [
    (Key::Rollout, "canary"),
    (Key::StabilityWindow, "10s"),
    (Key::RolloutTimeout, "60s"),
    (Key::DrainTimeout, "1s"),
];

pub struct Group {
    pub pods: Vec<Pod>,
    reloads: bool,
    flags: Vec<(Key, &'static str)>,
    /// The state of the workload's own update.
    update: Option<Update>,
    created: u32,
    pub annotation: Option<String>,
    pub stored_copies: BTreeMap<String, Vec<u8>>,
    /// The `resourceVersion` of the state object, which counts the writes.
    pub version: u64,
    /// The response to every write, if set.
    pub write_error: Option<&'static str>,
    /// The Pods whose container is suspended.
    pub suspended: Vec<usize>,
    /// The highest number of members that were unavailable together.
    pub max_unavailable: usize,
    /// The Pods that have written each greeting to disk, in order.
    reached: Vec<(String, String)>,
}

impl Group {
    pub fn empty(reloads: bool) -> Group {
        Group {
            pods: Vec::new(),
            reloads,
            flags: FLAGS.to_vec(),
            update: None,
            created: 0,
            annotation: None,
            stored_copies: BTreeMap::new(),
            version: 1,
            write_error: None,
            suspended: Vec::new(),
            max_unavailable: 0,
            reached: Vec::new(),
        }
    }

    /// Returns a group whose members have all joined.
    pub fn new(members: usize, reloads: bool) -> Group {
        Group::with_flags(members, reloads, &[])
    }

    pub fn with_flags(members: usize, reloads: bool, flags: &[(Key, &'static str)]) -> Group {
        let mut group = Group::empty(reloads);
        group.flags.extend(flags);
        for _ in 0..members {
            group.add(|_| {});
        }
        group.settle(RolloutPhase::Complete, "Good-0");
        group.max_unavailable = 0;
        group
    }

    /// Creates a Pod, and returns its index.
    pub fn add(&mut self, prepare: impl FnOnce(&mut Pod)) -> usize {
        let mut pod = Pod::new(self.reloads, &self.flags);
        pod.name = format!("db-{}", self.created);
        (pod.uid, pod.endpoints) = (format!("u{}", self.created), Some(Vec::new()));
        self.created += 1;
        if let Some(other) = self.pods.first() {
            pod.greeting.clone_from(&other.greeting);
            pod.secret = other.secret;
        }
        prepare(&mut pod);
        pod.start_container();
        self.pods.push(pod);
        self.pods.len() - 1
    }

    pub fn each(&mut self, action: impl FnMut(&mut Pod)) {
        self.pods.iter_mut().for_each(action);
    }

    pub fn edit(&mut self, edit: Edit, number: u32) -> String {
        let greeting = format!("{edit:?}-{number}");
        self.each(|pod| {
            pod.greeting.clone_from(&greeting);
            pod.sync();
        });
        greeting
    }

    pub fn state(&self) -> Option<kubesup_rollout::Group> {
        let state = RolloutState::parse(self.annotation.as_deref()).ok()?;
        state.group
    }

    /// Replaces the state annotation, and notifies the watches.
    pub fn store(&mut self, annotation: Option<String>) {
        (self.annotation, self.version) = (annotation, self.version + 1);
        (0..self.pods.len()).for_each(|index| self.notify(index));
    }

    pub fn command<E: std::fmt::Debug>(
        &mut self,
        command: fn(&RolloutState) -> Result<RolloutState, E>,
    ) {
        let state = RolloutState::parse(self.annotation.as_deref()).expect("a state");
        self.store(Some(command(&state).expect("a change").to_json()));
    }

    fn notify(&mut self, index: usize) {
        if !self.pods[index].is_api_down && !self.suspended.contains(&index) {
            let seen = RolloutEvent::Seen(RolloutWatchUpdate::Present {
                version: self.version.to_string(),
                state: RolloutState::parse(self.annotation.as_deref()),
            });
            self.pods[index].simulator.send(Input::Rollout(seen));
        }
    }

    /// Sets the state of the workload's own update, and notifies the watches.
    pub fn set_update(&mut self, update: Option<Update>) {
        self.update = update;
        (0..self.pods.len()).for_each(|index| self.notify_workload(index));
    }

    fn notify_workload(&mut self, index: usize) {
        let owner = Owner::Known(Workload {
            reference: WorkloadRef {
                kind: WorkloadKind::StatefulSet,
                name: "db".into(),
            },
            template: kubesup_rollout::TemplateId::of(b"template"),
            replicas: self.pods.len(),
            min_ready: Duration::ZERO,
            update: self.update,
        });
        let event = RolloutEvent::Workload(owner);
        self.pods[index].simulator.send(Input::Rollout(event));
    }

    pub fn set_api_down(&mut self, is_down: bool) {
        for index in 0..self.pods.len() {
            let pod = &mut self.pods[index];
            pod.is_api_down = is_down;
            pod.sync();
            let error = is_down.then(|| kubesup_state::WatchError::other("connection refused"));
            pod.simulator
                .send(Input::Rollout(RolloutEvent::WatchError(error)));
            self.notify(index);
        }
    }

    fn respond(&mut self, index: usize, request: Request) -> Result<Response, crate::RolloutError> {
        let pod = &self.pods[index];
        if pod.is_api_down {
            return Err(crate::RolloutError::new(
                crate::RolloutErrorKind::Unknown,
                "connection refused",
            ));
        }
        Ok(match request {
            Request::ConfigMaps => {
                let quote = ["\"", ""][usize::from(pod.greeting.starts_with("Invalid"))];
                let objects = [
                    ("c", format!("greeting = \"{}{quote}", pod.greeting)),
                    ("other", format!("other = {}", pod.other)),
                ];
                let objects = objects.map(|(name, text)| {
                    let data = [("a.toml".to_owned(), text.as_bytes().into())];
                    (name.to_owned(), data.into())
                });
                Response::ConfigMaps(Some(ConfigMapRevision::new(objects.into()).id()))
            }
            Request::Pods => {
                Response::Pods(self.pods.iter().map(|it| PodId::of(&it.uid)).collect())
            }
            Request::StoredCopy(revision) => {
                let bytes = self.stored_copies.get(&stored_copy_key(revision));
                let snapshot = bytes.ok_or(StoredCopyError::Missing);
                let snapshot =
                    snapshot.and_then(|bytes| ConfigMapRevision::decode(bytes, revision));
                Response::StoredCopy(self.version.to_string(), snapshot)
            }
            Request::Write(patch) => {
                if let Some(message) = self.write_error {
                    return Err(crate::RolloutError::new(
                        crate::RolloutErrorKind::Rejected,
                        message,
                    ));
                }
                let patch = patch.to_json();
                if patch["metadata"]["resourceVersion"] != json!(self.version.to_string()) {
                    return Ok(Response::Conflict);
                }
                if patch.get("binaryData") == Some(&Value::Null) {
                    self.stored_copies.clear();
                }
                for (key, value) in patch["binaryData"].as_object().into_iter().flatten() {
                    match serde_json::from_value(value.clone()).expect("base64") {
                        Some(ByteString(bytes)) => self.stored_copies.insert(key.clone(), bytes),
                        None => self.stored_copies.remove(key),
                    };
                }
                let annotation = patch["metadata"]["annotations"][STATE_ANNOTATION].as_str();
                self.store(annotation.map(str::to_owned));
                Response::Written
            }
        })
    }

    fn tick(&mut self) {
        let serves = |pod: &Pod| {
            pod.is_healthy() && !pod.simulator.service.snapshot().status.is_restarting()
        };
        let endpoints = self.pods.iter().enumerate().map(|(index, pod)| {
            json!({
                "addresses": [format!("10.0.1.{index}")],
                "conditions": {"ready": serves(pod), "serving": serves(pod)},
                "targetRef": {"kind": "Pod", "name": pod.name, "uid": pod.uid},
            })
        });
        let endpoints = Some(endpoints.collect::<Vec<_>>());
        let unavailable = self.pods.iter().filter(|pod| !serves(pod)).count();
        self.max_unavailable = self.max_unavailable.max(unavailable);
        // A tick is longer than the delay between two ranks, so the Pods take their turns in the order of rank.
        for index in (0..self.pods.len()).rev() {
            if self.suspended.contains(&index) {
                continue;
            }
            let pod = &mut self.pods[index];
            if pod.endpoints != endpoints {
                pod.endpoints.clone_from(&endpoints);
                pod.sync();
            }
            pod.tick();
            for write in pod.simulator.writes.iter().rev().take(3) {
                let reached = (Content::of(write).greeting, pod.name.clone());
                if !self.reached.contains(&reached) {
                    self.reached.push(reached);
                }
            }
            for request in std::mem::take(&mut pod.simulator.rollout) {
                let RolloutRequest::Send {
                    number, request, ..
                } = request
                else {
                    self.notify_workload(index);
                    self.notify(index);
                    continue;
                };
                let response = RolloutEvent::Response(number, self.respond(index, request));
                self.pods[index].simulator.send(Input::Rollout(response));
            }
        }
    }

    pub fn run(&mut self, seconds: u32) {
        (0..seconds * 4).for_each(|_| self.tick());
    }

    #[track_caller]
    pub fn until(&mut self, condition: impl Fn(&Group) -> bool) {
        for _ in 0..1200 {
            if condition(self) {
                return;
            }
            self.tick();
        }
        let logs: Vec<_> = self.pods.iter().map(|it| it.simulator.logged("")).collect();
        panic!("{:?} {:?} {logs:#?}", self.running(), self.state());
    }

    /// Runs until the rollout has this phase, and all members run this greeting.
    #[track_caller]
    pub fn settle(&mut self, phase: RolloutPhase, greeting: &str) {
        self.until(|group| {
            let is_done = |state: kubesup_rollout::Group| {
                let goal = if phase == RolloutPhase::Failed {
                    state.stable
                } else {
                    state.target
                };
                let mut rows = state.rows.values();
                state.phase() == phase
                    && state.rows.len() == group.pods.len()
                    && rows.all(|row| {
                        row.slot.is_none()
                            && row.revision == goal
                            && row.load != kubesup_rollout::Load::Pending
                    })
            };
            group.running().iter().all(|it| *it == greeting) && group.state().is_some_and(is_done)
        });
    }

    /// Runs until a member is the canary, and returns its index.
    #[track_caller]
    pub fn canary(&mut self) -> usize {
        let find = |group: &Group| {
            let canary = group.state()?.canary?.pod;
            group
                .pods
                .iter()
                .position(|pod| PodId::of(&pod.uid) == canary)
        };
        self.until(|group| find(group).is_some());
        find(self).expect("a canary")
    }

    pub fn running(&self) -> Vec<&str> {
        self.pods.iter().map(Pod::running).collect()
    }

    /// Returns the Pods that have written this greeting to disk, in order.
    pub fn reached(&self, greeting: &str) -> Vec<&str> {
        let matching = self.reached.iter().filter(|(known, _)| known == greeting);
        matching.map(|(_, pod)| pod.as_str()).collect()
    }

    pub fn reason(&self) -> String {
        let state = self.state().expect("a state");
        state.failure().expect("a failure").reason.clone()
    }
}
