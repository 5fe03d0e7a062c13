//! Models a Pod, and connects its real [`Member`] to the modeled service.

use std::time::Duration;

use super::program::{Edit, NAMES, Template};
use super::service::Service;
use super::{Access, Reload, World};
use crate::tests::{SETTINGS, secs};
use crate::{
    ConfigMapSnapshot, Control, Handover, Health, Input, Local, Member, MemberConfig, Output, Peer,
    PodId, Request, Response, RolloutError, Scope, Settings,
};

/// A connection between a member and the API server. Each has its own delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Channel {
    ConfigMaps,
    Peers,
    Workload,
    State,
    Call,
}

pub const CHANNELS: [Channel; 5] = [
    Channel::ConfigMaps,
    Channel::Peers,
    Channel::Workload,
    Channel::State,
    Channel::Call,
];

/// A request in flight.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Call {
    Sent(Request),
    Answered(Result<Response, RolloutError>),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Container {
    pub started_at: Duration,
    pub member: Member,
    pub service: Service,
    /// The last report to the member.
    pub local: Local,
    pub call: Option<Call>,
    /// When each channel next delivers.
    pub due: [Option<Duration>; CHANNELS.len()],
    pub tick_at: Option<Duration>,
    /// Whether the member has run a revision that it observed as stable.
    pub has_stable_copy: bool,
    /// Whether the member has disrupted a working program, which has neither recovered nor failed since.
    pub is_disrupted: bool,
    /// Whether the member is returning from a revision that failed on it, which needs no slot.
    pub is_returning: bool,
    pub wants_restart_since: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Status {
    Active,
    Terminating,
    Gone,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Pod {
    pub template: Template,
    pub settings: Settings,
    pub status: Status,
    pub container: Option<Container>,
    /// The endpoint's condition, or `None` if the Pod has no endpoint yet.
    pub serving: Option<bool>,
    /// When the endpoint's condition changes.
    pub probe_at: Option<Duration>,
    pub starts_at: Option<Duration>,
    pub stops_at: Option<Duration>,
    pub crashes: u32,
    /// The edit that the previous container had on disk.
    pub last_files: Option<Edit>,
    /// Whether the program is unhealthy with any edit.
    pub is_broken: bool,
    /// Whether the program exits at startup with any edit.
    pub is_crashing: bool,
    pub is_lost: bool,
    /// The time before which each channel delivers nothing.
    pub stalled_until: [Duration; CHANNELS.len()],
    /// The files, the own copy and the unproven start of the previous container.
    pub cache: (Option<Edit>, Option<ConfigMapSnapshot>, Handover),
}

pub fn pod_name(index: usize) -> String {
    format!("web-{index:03}")
}

pub fn pod_id(index: usize) -> PodId {
    PodId::of(&format!("{index:03}"))
}

pub fn peer(index: usize, serving: bool, terminating: bool) -> Peer {
    Peer {
        name: pod_name(index),
        id: pod_id(index),
        serving,
        terminating,
    }
}

impl Pod {
    pub fn is_available(&self) -> bool {
        self.status == Status::Active && self.serving == Some(true)
    }

    pub fn service(&self) -> Option<&Service> {
        Some(&self.container.as_ref()?.service)
    }

    /// Returns the edit that the program has loaded.
    pub fn loaded(&self) -> Option<Edit> {
        Some(self.service()?.loaded()?.0)
    }
}

impl World {
    pub(super) fn create_pod(&mut self) {
        let template = self.spec.template;
        let can_start = template.image != super::Image::Missing;
        self.pods.push(Pod {
            template,
            settings: Settings {
                max_unavailable: self.setup.budget,
                ..SETTINGS
            },
            status: Status::Active,
            container: None,
            serving: None,
            probe_at: None,
            starts_at: can_start.then(|| self.now + secs(1)),
            stops_at: None,
            crashes: 0,
            last_files: None,
            is_broken: false,
            is_crashing: false,
            is_lost: false,
            stalled_until: Default::default(),
            cache: Default::default(),
        });
    }

    pub fn container(&mut self, index: usize) -> &mut Container {
        self.pods[index].container.as_mut().unwrap()
    }

    pub(super) fn start_container(&mut self, index: usize) {
        let pod = &mut self.pods[index];
        let config = MemberConfig {
            id: pod_id(index),
            name: pod_name(index),
            config_maps: vec![NAMES[pod.template.name].to_owned()],
            settings: pod.settings,
            template_hash: Some(pod.template.hash()),
            scope: Scope::Group,
            control: match self.setup.reload {
                _ if !self.setup.is_labeled => Control::Full,
                Reload::None => Control::Files,
                _ => Control::Reload {
                    recovery: self.setup.probe * 2 + secs(10),
                },
            },
        };
        let (mut service, (files, cached, handover)) = (
            Service::new(self.setup, pod.is_crashing, self.has_bad_secret),
            pod.cache.clone(),
        );
        let mut local = Local {
            leader: self.setup.leader == Some(index),
            ..Local::default()
        };
        if self.access != Access::Unreachable {
            local.latest = Some(self.edits[pod.template.name].snapshot(pod.template.name));
        } else if let Some(files) = files {
            local.written = Some(files.snapshot(pod.template.name));
            service.write_files(files, self.now);
        }
        (pod.starts_at, pod.serving) = (None, Some(false));
        pod.container = Some(Container {
            started_at: self.now,
            member: Member::new(config, cached, handover),
            service,
            local: local.clone(),
            call: None,
            due: Default::default(),
            tick_at: None,
            has_stable_copy: false,
            is_disrupted: false,
            is_returning: false,
            wants_restart_since: None,
        });
        self.step(index, Input::Local(local));
        if self.access != Access::Unreachable {
            self.step(index, Input::Peers(self.peers()));
        }
        for channel in [Channel::Workload, Channel::State] {
            self.notify(index, channel);
        }
    }

    /// Ends the container. Its last write can still take effect.
    pub(super) fn stop_container(&mut self, index: usize) {
        let pod = &mut self.pods[index];
        let Some(container) = pod.container.take() else {
            return;
        };
        pod.last_files = container.service.files;
        if self.setup.has_cache {
            let own_copy = container.member.own_copy().cloned();
            pod.cache = (
                container.service.files,
                own_copy,
                container.member.handover(false),
            );
        }
        if let Some(Call::Sent(Request::Write(patch))) = container.call {
            self.late_writes.push((self.now + secs(2), patch));
        }
    }

    /// Restarts the container with the kubelet's backoff.
    pub(super) fn crash(&mut self, index: usize) {
        if !self.container(index).service.has_been_verified {
            // The exit of a container that has never passed the stability window fails nothing.
            self.allow_replacement_canary(index);
        }
        self.stop_container(index);
        let pod = &mut self.pods[index];
        let backoff = kubesup_settings::backoff::exponential(secs(5), pod.crashes, secs(300));
        pod.crashes += 1;
        (pod.serving, pod.probe_at) = (Some(false), None);
        pod.starts_at = (pod.status == Status::Active).then(|| self.now + backoff);
    }

    /// Schedules a delivery on the channel.
    pub(super) fn notify(&mut self, index: usize, channel: Channel) {
        let debounce = secs(u64::from(channel == Channel::ConfigMaps));
        // Each Pod has a different latency.
        let latency = self.setup.latency * [2, 1, 3][index % 3];
        if let Some(container) = &mut self.pods[index].container {
            container.due[channel as usize].get_or_insert(self.now + debounce + latency);
        }
    }

    /// Steps the member, and then acts as its service.
    pub fn step(&mut self, index: usize, input: Input) {
        let now = self.now;
        for output in self.container(index).member.step(input, now) {
            match output {
                Output::Request(request) => {
                    let previous = self.container(index).call.replace(Call::Sent(request));
                    assert_eq!(previous, None);
                    self.notify(index, Channel::Call);
                }
                Output::Event(event) => self.log.record_event(now, index, event),
                Output::Exit => {
                    let is_ready = self.pods[index].is_available();
                    self.container(index).service.has_exited |= !is_ready;
                }
            }
        }
        let container = self.container(index);
        container.tick_at = container.member.next_deadline(now);
        let attempt = container.service.attempt.as_ref().map(|it| it.0);
        if let Some(permission) = container.member.permission().cloned()
            && Some(permission.attempt) != attempt
        {
            self.check_selection(index, &permission);
            self.container(index).service.select(&permission, now);
        }
        self.run_service(index);
    }

    /// Lets the service act, and reports any change to the member.
    pub(super) fn run_service(&mut self, index: usize) {
        let (now, terminating) = (self.now, self.pods[index].status != Status::Active);
        let container = self.container(index);
        let was_healthy = container.service.health == Health::Healthy;
        if container.member.may_load_secrets() {
            container.service.load_secret();
        }
        let may_restart = container.member.may_restart();
        if !terminating && let Some(disruption) = container.service.apply(may_restart, now) {
            self.log.record(now, index, format_args!("{disruption:?}"));
            if was_healthy {
                self.check_disruption(index, disruption);
            }
        }
        self.track_container(index);
        let name = self.pods[index].template.name;
        let Container { service, local, .. } = self.container(index);
        let attempt = service.attempt.clone();
        let next = Local {
            progress: attempt.map(|(number, _, progress)| (number, progress)),
            confirmed: service.confirmed.map(|edit| edit.snapshot(name).revision()),
            written: service.files.map(|edit| edit.snapshot(name)),
            secrets: service.secrets,
            secret_changes: service.secret_changes,
            health: service.health,
            wants_restart: service.wants_restart(),
            terminating,
            ..local.clone()
        };
        if next != *local {
            self.report(index, next);
        }
    }

    pub(super) fn report(&mut self, index: usize, local: Local) {
        let Local {
            progress,
            health,
            wants_restart,
            ..
        } = &local;
        let text = format_args!("{health:?} {progress:?} wants_restart={wants_restart}");
        self.log.record(self.now, index, text);
        if self.container(index).local.health != Health::Healthy && *health == Health::Healthy {
            // The member may still use a slot that it claimed while it was down.
            self.allow_stale_views(1);
        }
        self.container(index).local = local.clone();
        self.step(index, Input::Local(local));
    }
}
