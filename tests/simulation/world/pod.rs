//! Models a Pod and its kubelet.

use std::time::Duration;

use kubesup_lifecycle::{Drained, Event};
use kubesup_rollout::{Peer, PodId};
use kubesup_service::{Input, Service};

use super::api::{Call, is_write};
use super::container::{Cache, Container};
use super::history::PodHistory;
use super::program::{Edit, Program, Template};
use super::{CHANNELS, Channel, Image, Quirk, SETUP, Setup, World, objects};
use crate::secs;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    Active,
    Terminating,
    Gone,
}

/// The subject of the readiness probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ProbeTarget {
    /// kubesup's `/readyz`.
    Kubesup,
    /// The program's own health endpoint.
    Program,
    /// The program's port, which is open as soon as the program runs.
    Port,
}

#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Pod {
    pub template: Template,
    pub object: Box<k8s_openapi::api::core::v1::Pod>,
    pub status: Status,
    pub container: Option<Box<Container>>,
    /// The endpoint's condition, or `None` if the Pod has no endpoint yet.
    pub serving: Option<bool>,
    /// When the endpoint's condition changes.
    pub probe_at: Option<Duration>,
    /// When a slow program responds to the health check.
    pub response_at: Option<Duration>,
    pub starts_at: Option<Duration>,
    pub stops_at: Option<Duration>,
    pub crashes: u32,
    /// The exit status of the previous container, and the reason.
    pub last_exit: Option<(i32, &'static str)>,
    /// Whether the program is unhealthy with any edit.
    pub is_broken: bool,
    /// Whether the program exits at startup with any edit.
    pub is_crashing: bool,
    /// Whether the check fails with any edit, as if it read a bad copy that a previous container has left.
    pub fails_check: bool,
    /// Whether no file can be changed, as on a full volume.
    pub has_full_disk: bool,
    pub quirk: Option<Quirk>,
    pub is_lost: bool,
    /// Whether the Pod cannot reach the Lease.
    pub is_isolated: bool,
    /// Whether the Pod cannot reach the API server, although its kubelet can.
    pub is_disconnected: bool,
    /// The term of the last leader whose data is in the Pod's `emptyDir`, or 0 without data.
    pub position: u64,
    /// The time before which each channel delivers nothing.
    pub stalled_until: [Duration; CHANNELS.len()],
    pub cache: Cache,
    pub history: PodHistory,
}

pub fn pod_name(index: usize) -> String {
    format!("web-{index:03}")
}

/// Returns the UID. With a lower size limit, it is long enough for the long ID to differ from the short ID.
pub fn pod_uid(setup: Setup, index: usize) -> String {
    match setup.size_limit {
        Some(_) => format!("{index:03}00000-0000-4{index:03}"),
        None => format!("{index:03}"),
    }
}

pub fn peer(index: usize, serving: bool, terminating: bool) -> Peer {
    Peer {
        name: pod_name(index),
        id: PodId::of(&pod_uid(SETUP, index)),
        serving,
        terminating,
        restarts: None,
    }
}

impl Pod {
    pub fn is_available(&self) -> bool {
        self.status == Status::Active && self.serving == Some(true)
    }

    pub fn program(&self) -> Option<&Program> {
        self.container.as_ref()?.program.as_ref()
    }

    pub fn is_hung(&self) -> bool {
        self.program().is_some_and(|it| it.hung_since.is_some())
    }

    /// Returns whether the program fails with any edit.
    pub fn is_faulty(&self) -> bool {
        self.is_broken || self.is_hung()
    }

    /// Returns the edit that the program has loaded.
    pub fn loaded(&self) -> Option<Edit> {
        let program = self.program()?;
        program.up_at.is_none().then_some(program.content.edit)
    }

    /// Returns the edit on disk.
    pub fn files(&self) -> Option<Edit> {
        Some(self.container.as_ref()?.disk?.edit)
    }
}

impl World {
    pub(super) fn create_pod(&mut self) {
        let template = self.spec.template;
        self.pods.push(Pod {
            template,
            object: Box::new(objects::pod(self.setup, self.pods.len(), template)),
            status: Status::Active,
            container: None,
            serving: None,
            probe_at: None,
            response_at: None,
            starts_at: (template.image != Image::Missing).then(|| self.now + secs(1)),
            stops_at: None,
            crashes: 0,
            last_exit: None,
            is_broken: false,
            is_crashing: false,
            fails_check: false,
            has_full_disk: false,
            quirk: None,
            is_lost: false,
            is_isolated: false,
            is_disconnected: false,
            // The last Pod of a new group becomes its first leader.
            position: (self.setup.has_package && self.pods.len() + 1 == self.setup.replicas).into(),
            stalled_until: Default::default(),
            cache: Cache::default(),
            history: PodHistory::default(),
        });
    }

    pub fn container(&mut self, index: usize) -> &mut Container {
        self.pods[index].container.as_mut().unwrap()
    }

    pub fn service(&self, index: usize) -> &Service {
        &self.pods[index].container.as_ref().unwrap().service
    }

    /// Returns the rollout errors in the Pod's status.
    pub fn errors(&mut self, index: usize) -> Vec<String> {
        let status = self.container(index).service.snapshot().rollout.unwrap();
        status.body.errors.clone()
    }

    pub(super) fn start_container(&mut self, index: usize) {
        let pod = &mut self.pods[index];
        self.log.record(
            self.now,
            index,
            format_args!("container starts with {:?}", pod.template.image),
        );
        let mut service = objects::service(self.setup, index, pod.crashes);
        service.await_cache();
        let cache = pod.cache.load(&pod_uid(self.setup, index));
        (pod.starts_at, pod.serving) = (None, Some(false));
        pod.container = Some(Box::new(Container::new(
            service,
            self.mounted_secret,
            self.now,
        )));
        self.step(index, Input::CacheLoaded(Box::new(cache)));
        self.list(index);
    }

    /// Ends the container. Its last write can still take effect.
    pub(super) fn stop_container(&mut self, index: usize) {
        let pod = &mut self.pods[index];
        let Some(container) = pod.container.take() else {
            return;
        };
        pod.cache.write_if_due(self.now);
        pod.history.disrupted_until = Duration::ZERO;
        if let Some((_, Call::Sent(request))) = container.call
            && is_write(&request)
        {
            self.late_writes.push((self.now + secs(2), request));
        }
    }

    /// Restarts the container with the kubelet's backoff.
    pub(super) fn crash(&mut self, index: usize, code: i32, reason: &'static str) {
        self.log.record(
            self.now,
            index,
            format_args!("container exits: {reason} {code}"),
        );
        self.track_exit(index);
        self.stop_container(index);
        let pod = &mut self.pods[index];
        let backoff = kubesup_settings::backoff::exponential(secs(5), pod.crashes, secs(300));
        pod.crashes += 1;
        (pod.serving, pod.probe_at, pod.last_exit) = (Some(false), None, Some((code, reason)));
        pod.starts_at = (pod.status == Status::Active).then(|| self.now + backoff);
    }

    /// Returns the result of the readiness probe.
    pub(super) fn passes_probe(&self, index: usize) -> bool {
        let pod = &self.pods[index];
        if pod.quirk == Some(Quirk::UnreadyWithOld) && pod.loaded() == Some(Edit::Old) {
            return false;
        }
        match self.setup.probe_target {
            ProbeTarget::Kubesup => {
                let is_replaying =
                    (pod.container.as_ref()).is_some_and(|it| it.service.is_replaying());
                // An HTTP check is a setting, which tolerates failures below its threshold.
                let is_tolerated = || {
                    self.setup.has_http_check()
                        && self.service(index).snapshot().status.health.is_passing()
                };
                !is_replaying
                    && (pod.program()).is_some_and(|it| {
                        (it.has_passed_last_check || is_tolerated()) && !it.is_leaving
                    })
            }
            ProbeTarget::Program => self.works(pod) && !pod.responds_slowly(),
            ProbeTarget::Port => pod.loaded().is_some(),
        }
    }

    pub(super) fn flip_readiness(&mut self, index: usize) {
        let pod = &mut self.pods[index];
        let is_ready = pod.serving != Some(true);
        (pod.serving, pod.probe_at) = (Some(is_ready), None);
        self.log
            .record(self.now, index, format_args!("ready={is_ready}"));
        let sees_endpoint = pod
            .container
            .as_ref()
            .is_some_and(|it| it.slices_watch().is_some());
        if !is_ready && sees_endpoint && pod.program().is_some_and(|it| it.is_leaving) {
            self.step(index, Input::Lifecycle(Event::Drained(Drained::Gone)));
        }
        self.notify(index, Channel::Pod);
    }
}
