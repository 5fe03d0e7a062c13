//! Defines what operators and faults do to a world.

use std::time::Duration;

use super::gate::Gate;
use super::pod::Status;
use super::{Access, Channel, Edit, Image, World};
use crate::secs;
use kubesup_rollout::{Cause, Failure, RolloutState, ShardId, Stage};

/// An operation or a fault. A `usize` is the index of a Pod, and a `u64` is a duration in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Change {
    Edit(Edit),
    Image(Image),
    /// An edit, which the image follows one second later.
    Release(Edit, Image),
    /// The Pod template names the other ConfigMap, which has this content.
    Rename(Edit),
    /// `kubectl rollout restart`.
    RestartPods,
    Scale(u8),
    /// The Secret gets a good value.
    Secret,
    /// The Secret gets a value that makes every program unhealthy.
    BadSecret,
    Retry,
    Promote,
    /// The state annotation is removed.
    Reset,
    /// A holder of the workload's token stores another stable revision, and marks the target as failed.
    Forge,
    /// A dependency of all programs is down.
    Outage(u64),
    EndOutage,
    /// Programs become unhealthy with the edit, for example because its database has moved.
    Obsolete(Edit),
    /// Containers run out of memory with the edit.
    Overload(Edit),
    Access(Access, u64),
    RestoreAccess,
    HideWorkload,
    Delete(usize),
    /// The Pod disappears without terminating.
    ForceDelete(usize),
    /// The Pod becomes unready after 40 s, and stays Terminating from one `rollout-timeout` later.
    LoseNode(usize),
    /// The container restarts.
    Crash(usize),
    /// The program exits once.
    Exit(usize),
    /// The program is unhealthy with any edit.
    Break(usize),
    /// The program exits at startup with any edit.
    CrashLoop(usize),
    /// The member's request times out.
    LoseCall(usize),
    /// The channel delivers nothing for 10 s.
    Stall(usize, Channel),
    /// The program responds only to SIGKILL, so its hooks time out.
    Hang(usize),
    /// The Pod cannot reach the Lease for 30 s.
    Isolate(usize),
    EndIsolation(usize),
    /// The Pod cannot reach the API server, but stays ready.
    Disconnect(usize),
    Reconnect(usize),
    /// The shard with this Pod's report is deleted.
    DeleteShard(usize),
    /// Every value in that shard is overwritten.
    DamageShard(usize),
    /// `kubesup rollout status` finds a report missing, and asks the members to verify theirs.
    Audit,
}

/// The faults and operations that can interrupt a rollout. The index of the Pod is a placeholder.
pub const INTERRUPTIONS: &[Change] = &[
    Change::Crash(0),
    Change::Exit(0),
    Change::Break(0),
    Change::CrashLoop(0),
    Change::Delete(0),
    Change::ForceDelete(0),
    Change::LoseNode(0),
    Change::LoseCall(0),
    Change::Stall(0, Channel::State),
    Change::Stall(0, Channel::Call),
    Change::Stall(0, Channel::Peers),
    Change::Outage(45),
    Change::Obsolete(Edit::Old),
    Change::Access(Access::Unreachable, 60),
    Change::Access(Access::Missing, 60),
    Change::Access(Access::ReadOnly, 60),
    Change::Scale(1),
    Change::Scale(3),
    Change::Image(Image::V2),
    Change::Secret,
    Change::Retry,
    Change::Promote,
    Change::Reset,
    Change::Forge,
    Change::Edit(Edit::Old),
    Change::Edit(Edit::Newer),
    Change::Edit(Edit::Typo),
];

impl Change {
    /// Returns the Pod that the change affects.
    pub fn pod(&mut self) -> Option<&mut usize> {
        match self {
            Change::Delete(index)
            | Change::ForceDelete(index)
            | Change::LoseNode(index)
            | Change::Crash(index)
            | Change::Exit(index)
            | Change::Break(index)
            | Change::CrashLoop(index)
            | Change::LoseCall(index)
            | Change::Hang(index)
            | Change::Isolate(index)
            | Change::Disconnect(index)
            | Change::DeleteShard(index)
            | Change::DamageShard(index)
            | Change::Stall(index, _) => Some(index),
            _ => None,
        }
    }
}

impl World {
    /// Returns whether the change can happen now, and has an effect.
    pub fn is_possible(&self, mut change: Change) -> bool {
        let pod = change.pod().map(|index| &self.pods[*index]);
        let container = pod.and_then(|pod| pod.container.as_ref());
        let is_writable = self.access == Access::Full;
        match change {
            Change::Delete(_) => pod.is_some_and(|pod| pod.status == Status::Active),
            Change::ForceDelete(_) => pod.is_some_and(|pod| pod.status != Status::Gone),
            Change::LoseCall(_) => container.is_some_and(|it| it.call.is_some()),
            Change::Hang(_) => pod.is_some_and(|pod| pod.loaded().is_some() && !pod.is_hung()),
            Change::Retry => is_writable && self.state.retry().is_ok(),
            Change::Promote | Change::Forge => is_writable && self.state.group.is_some(),
            Change::Audit => self.state.audit().is_some(),
            Change::Reset | Change::Access(..) => is_writable,
            _ => pod.is_none() || container.is_some(),
        }
    }

    /// Makes the change, if it is possible.
    pub fn change(&mut self, change: Change) {
        // The command keeps trying until it can write.
        if change == Change::Audit && self.access != Access::Full {
            return self.schedule(secs(10), change);
        }
        if !self.is_possible(change) {
            return;
        }
        self.log.record_change(self.now, change);
        self.track_change(change);
        let (now, spec, edits, secret) = (self.now, self.spec, self.edits, self.secret());
        match change {
            Change::Edit(edit) => self.edit(edit),
            Change::Image(image) => self.spec.template.image = image,
            Change::Release(edit, image) => {
                self.edit(edit);
                self.scheduled.push((now + secs(1), Change::Image(image)));
            }
            Change::Rename(edit) => {
                self.spec.template.name ^= 1;
                self.edit(edit);
            }
            Change::RestartPods => self.spec.template.restarts += 1,
            Change::Scale(replicas) => self.spec.replicas = replicas.into(),
            Change::Secret | Change::BadSecret => self.renew_secret(change == Change::BadSecret),
            Change::Retry => self.commit(self.state.retry().unwrap()),
            Change::Promote => self.commit(self.state.promote().unwrap()),
            Change::Reset => self.commit(RolloutState::default()),
            Change::Forge => self.forge(),
            Change::Outage(seconds) => {
                self.has_outage = true;
                self.scheduled
                    .push((now + secs(seconds), Change::EndOutage));
            }
            Change::EndOutage => self.has_outage = false,
            Change::Obsolete(edit) => drop(self.obsolete.insert(edit)),
            Change::Overload(edit) => drop(self.overloaded.insert(edit)),
            Change::Access(access, seconds) => {
                self.set_access(access);
                let end = now + secs(seconds);
                self.scheduled.push((end, Change::RestoreAccess));
            }
            Change::RestoreAccess => self.set_access(Access::Full),
            Change::HideWorkload => self.spec.is_readable = false,
            Change::Delete(index) => self.delete_pod(index),
            Change::ForceDelete(index) => self.remove_pod(index),
            Change::LoseNode(index) => self.lose_node(index),
            Change::Crash(index) => self.crash(index, 137, "Error"),
            Change::Exit(index) => {
                self.end_program(index, 1);
                self.run_service(index);
            }
            Change::Break(index) => self.pods[index].is_broken = true,
            Change::CrashLoop(index) => {
                let pod = &mut self.pods[index];
                (pod.is_broken, pod.is_crashing) = (true, true);
                self.crash(index, 137, "Error");
            }
            Change::Hang(index) => {
                self.container(index).program.as_mut().unwrap().hung_since = Some(now);
            }
            Change::Isolate(index) => {
                self.set_isolated(index, true);
                self.scheduled
                    .push((now + secs(30), Change::EndIsolation(index)));
            }
            Change::EndIsolation(index) => self.set_isolated(index, false),
            Change::Disconnect(index) => self.set_disconnected(index, true),
            Change::Reconnect(index) => self.set_disconnected(index, false),
            Change::DeleteShard(index) => self.shards.delete(ShardId::of(self.long_id(index))),
            Change::DamageShard(index) => self.shards.damage(ShardId::of(self.long_id(index))),
            Change::Audit => self.commit(self.state.audit().unwrap()),
            Change::LoseCall(index) => self.lose_call(index),
            Change::Stall(index, channel) => {
                self.pods[index].stalled_until[channel as usize] = now + secs(10);
            }
        }
        if (self.spec, self.edits, self.secret()) != (spec, edits, secret) {
            self.gate = Gate::start(now);
        }
        if self.spec.template != spec.template {
            self.track_template(spec.template);
            self.spec.is_outdated = true;
        }
        self.propagate();
    }

    /// Makes the change after this delay, if it is possible then.
    pub fn schedule(&mut self, delay: Duration, change: Change) {
        self.scheduled.push((self.now + delay, change));
    }

    fn edit(&mut self, edit: Edit) {
        self.track_edit(edit);
        self.edits[self.spec.template.name] = edit;
        self.notify_all(Channel::ConfigMaps);
    }

    fn set_isolated(&mut self, index: usize, is_isolated: bool) {
        self.pods[index].is_isolated = is_isolated;
        self.list_lease(index);
    }

    fn renew_secret(&mut self, is_bad: bool) {
        self.bad_secrets.push(is_bad);
        self.notify_all(Channel::ConfigMaps);
    }

    fn forge(&mut self) {
        let name = usize::from(self.group().config_maps != [super::program::NAMES[0]]);
        let (mut group, forged) = (self.group().clone(), Edit::Forged.config_maps(name));
        (group.stable, group.stored_size) = (forged.id(), Some(forged.size()));
        group.stage = Stage::Failed(Failure {
            pod: "web-000".into(),
            reason: "forged".into(),
            cause: Cause::Exit,
            old_workers: 0,
        });
        self.stored_copies = [(
            kubesup_rollout::stored_copy_key(forged.id()),
            forged.encode(),
        )]
        .into();
        self.commit(RolloutState::new(Some(group)));
    }

    /// Loses the node of a Pod that is never evicted, as in a DaemonSet.
    pub fn lose_node_without_eviction(&mut self, index: usize) {
        self.change(Change::LoseNode(index));
        self.scheduled
            .retain(|(_, change)| *change != Change::Delete(index));
    }

    fn lose_node(&mut self, index: usize) {
        self.stop_container(index);
        let pod = &mut self.pods[index];
        (pod.is_lost, pod.stops_at) = (true, None);
        pod.probe_at = (pod.serving == Some(true)).then(|| self.now + secs(40));
        let eviction = self.now + secs(40) + self.setup.timeout;
        self.scheduled.push((eviction, Change::Delete(index)));
    }
}
