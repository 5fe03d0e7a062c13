//! Chooses, fails, rolls back and retries the revision of a Pod's ConfigMaps, without any I/O.
//!
//! Every Pod has one [`Member`]. With `rollout: canary`, the members of a group take turns. Otherwise, each member is
//! [alone](#a-member-that-is-alone).
//!
//! The members of a group share one ConfigMap, the *state object* (see [`kubesup_settings::rollout_state_name`]):
//!
//! | Part | Content | Read with |
//! |---|---|---|
//! | [`STATE_ANNOTATION`] | The [`Group`] | [`RolloutState::from_annotations`] |
//! | [`WAVES_ANNOTATION`] | The [`Waves`], if the group is large | The same |
//! | [`PHASE_ANNOTATION`] | The [`RolloutPhase`], for `kubectl wait` | |
//! | `binaryData` | The ConfigMaps of the stable revision, and of some older ones | [`history`] |
//!
//! Every write is a [`Patch`]: one JSON merge patch with a `resourceVersion` precondition. An idle group writes nothing.
//!
//! # Rules
//!
//! A [`Slot`] is a member's recorded permission to disrupt its program. A member's *own copy* is the last stable
//! revision that it ran, or else the revision with which it first became healthy and available. A member is *down* if its program is
//! not healthy or its endpoint is not available.
//!
//! `advance.rs` has the rules for the whole group. `member.rs` lists the modules with the rules for one member.
//!
//! 1. **The ConfigMaps are the source of truth.** Until a container has been healthy once, it follows the latest
//!    revision without a slot, with the exceptions in rule 2. A member makes the latest revision the target after a
//!    consistent read, so an old edit cannot replace a new edit.
//! 2. **A container starts with the stable revision** if the latest revision has failed, belongs to another Pod template,
//!    or is about to be tried by a working Pod. It uses its own copy, or the stored copy if it has none or has missed
//!    the stable revision. If the program exits before it was ever healthy, it next starts with the other revision,
//!    which proves nothing for the group. A Pod of a new template uses the stable revision only in place of a failed
//!    revision, or of an edit that arrived after the rolling update. If the program cannot start with the stable
//!    revision or a proven edit, it starts with an older one and reloads each later one. The group then reports that in
//!    its [`Starts`], and the canary of each further edit restarts, until a start succeeds. `member/start.rs` has the
//!    details.
//! 3. **Kubernetes rolls out a release that changes the Pod template.** During the workload's update, only a failing
//!    member of the new template applies an edit. If that template is undone, the edit is [held](Event::Held) until
//!    [`RolloutState::retry`] or the next edit. Each edit waits five seconds for an update to begin. A return to the
//!    own copy does not wait. [`Workload::unfinished_update`] decides when an update has ended.
//! 4. **One canary goes first,** and also tries each edit that arrives before it has finished. Members delay their
//!    writes, so that it is an available follower if possible. An available member can replace a canary that was down.
//!    If the edit repairs such a canary, the other members that are down follow immediately.
//! 5. **The other members follow once any member has been healthy and available for the stability window.** Each change
//!    and each planned restart needs a slot, which the member frees when it is healthy and ready. A member that was
//!    down frees it after one window. A member that is not down restarts only if enough other members are available,
//!    or if files that are already on disk or a Secret have waited for `rollout-timeout`. The time limit of an attempt
//!    and the expiry of its slot begin when the previous program has exited. `member/slot.rs` has the details.
//! 6. **A member that worked before it received the edit can fail it**, until the rollout has ended. A Pod that stays
//!    unready fails the edit too. The member returns to its own copy immediately, and the others follow with slots. A
//!    member that was down fails the edit only until it works on some member. It does so in place of a working canary
//!    after `rollout-timeout`, or if it rejects the edit or a healthy program exits with it. A rejected bind also fails
//!    the edit, but then every member returns with a slot. If bad health is the only symptom, a member other than the
//!    canary needs a slot to restart for its return, unless it is still down one window after another member has
//!    recovered. In a group that elects a leader, the return of a follower waits for available members only for
//!    `rollout-timeout`. If the reload of a return fails, an unhealthy program restarts.
//!    An error of the Pod, such as a full disk, fails nothing. `member/fault.rs` postpones the edit on that member.
//! 7. **A failure is not final.** The edit gets another canary after each change of the Pod template, once the new
//!    Pods are available. If only its reload was refused, those Pods start with it. An edit that was rejected or
//!    refused also gets another canary after a Secret changes. So does any edit if the previous Secret has broken a
//!    Pod. While no member of the newest template is available without the edit, one member retries it with backoff.
//!    Another member replaces it after `rollout-timeout` and one window, in case the Pod is at fault. If no Pod is
//!    available, members that have waited that long join the retry, up to a majority, in case it needs a quorum.
//!    A rejected edit also gets another canary when a rejection of the endpoints ends.
//! 8. **The target becomes stable** one stability window after every available member has it, or when the next edit
//!    arrives in that window. After `rollout-timeout`, the window also runs without members that ignore their turn.
//!    The newest own copy other than the target also becomes stable, unless a member of another Pod template needs the
//!    stable revision. The window does not run during a rolling update or after an undo. After an outage of the API
//!    server, it starts again when every member has had time to reconnect. If the group elects a leader, the revision
//!    is not stable until a leader has passed a window with it. Until then, it does not become the own copy of a new
//!    Pod that has the stable revision's template either. A program that refuses to reload the stable revision
//!    restarts, if another program has started with that revision.
//! 9. **A Secret or a watched file takes a slot too,** unless the member is down. If fewer Pods work afterward, no
//!    working member loads a Secret or an edit until the group has recovered. A working Pod that a rolling update is
//!    about to replace loads no Secret of that release. It loads a later change after `rollout-timeout`.
//! 10. **A revert needs no canary,** if it restores the previous stable revision with the same Pod template and
//!     Secrets. It is an ordinary edit if that revision has failed or was itself reverted.
//!
//! A group that wants more than [`MAX_MEMBERS`] Pods becomes *large*: its members keep their rows in reports, and one of
//! them hands out the slots in waves. `large.rs` describes that. A group that cannot become large applies no edit, but
//! still undoes a failed or reverted one. So does a large group that can have no planner, but without slots.
//!
//! A member whose annotations name other ConfigMaps than the state joins after the previous members have left.
//! Without a usable state, a healthy member keeps its revision, and other members follow the latest revision. A
//! restart or a Secret proceeds after it has waited for `rollout-timeout` without a usable state.
//!
//! # Known limits
//!
//! The rules aim to do no worse than a rolling update. These cases remain, and `tests/simulation/README.md` lists the
//! exceptions that the simulation accepts.
//!
//! - If no old Pod survives a release, a later Pod of the previous template first starts with the release's edit. That
//!   happens after an undo with `Recreate` or a StatefulSet of one, or if the last old Pod is deleted during a stall.
//!   The Pod returns to the stable revision only if its program exits or its container is killed.
//! - A stalled Deployment scales both templates, and a StatefulSet or a DaemonSet can recreate a Pod from the new one.
//!   Only Pods of the previous template avoid the release's edit.
//! - A renewal during a stalled update also loads the Secrets of that release, so a harmful one breaks the first Pod.
//! - A canary that is deleted fails nothing, so a scale-down can give a bad edit to a second Pod, with a new window.
//! - In an overloaded cluster, the leader can take a slot before some followers. Restarts can then cause a second
//!   failover.
//! - An edit with which a restarted leader never becomes healthy fails only after two members have been the leader for
//!   90 seconds each.
//! - If the leader's reload hides a failure, the followers make an edit stable although the leader has refused it.
//! - An edit that breaks only a liveness probe can spread if an `exec` or `httpGet` `preStop` hook outlasts 30 seconds.
//! - A program that ignores an unconfirmed reload also ignores the rollback of a later edit, and must restart. That
//!   happens after one window if another Pod works, and otherwise after `rollout-timeout`. After a revert to an edit
//!   that the program ignores, the running Pods keep the reverted edit, and a new Pod does not.
//! - If the reload of a return fails and the program is healthy, the program keeps running with the failed edit.
//! - A restart for an edit does not run the container's `postStart` hook again.
//!
//! # A member that is alone
//!
//! With [`Scope::Alone`], a member sends no requests, and is always available. It has the same states, and these
//! differences:
//!
//! - It needs no slot. It grants each edit that has not failed, and tries the edit as soon as that is on disk. A
//!   rejected edit therefore fails nothing.
//! - A revision becomes stable after this member's own stability window.
//! - The [`Handover`] carries a failure to the next container, in place of the state object.
//! - No other Pod can test the edit, so an exit or a refused reload counts even if the member was down. For the same
//!   reason, a failure expires, in case its cause was an outage.
//! - A program that was already failing has five minutes to become healthy, because the edit can be a part of the fix.
//! - If the kubelet stops the container gracefully, as after a failed liveness probe, the next container rolls back only
//!   if the program was never healthy in the previous one. That rollback needs the cache, which local mode lacks.
//!
//! # Contract with the service
//!
//! Create one [`Member`], and pass it every [`Input`] through [`Member::step`]. Pass the first [`Input::Local`] and
//! [`Input::Peers`] before the first [`Input::Observed`]. After each step, perform the outputs and do the following:
//!
//! - **Use only the ConfigMaps of the [`Member::grant`],** and report them in [`Local::written`]. Validation,
//!   rendering and the `check` hook apply as usual. Do not roll them back or retry them. While it grants nothing, the
//!   service may start from its offline cache.
//! - **Report the [`AttemptProgress`] of each [`AttemptSpec::number`]**, whether or not the program worked before, and
//!   also after the stability window. The member decides whether a failure counts.
//! - **Ask before every planned restart**, including one that applies the attempted revision: set
//!   [`Local::wants_restart`], and wait for [`Member::may_restart`]. Then step down if necessary, drain and restart,
//!   even if the permission ends. A restart after an exit, or for a change of leadership, needs no permission.
//! - **Ask before loading a Secret or a watched file:** report [`SecretProgress::Waiting`], and wait for
//!   [`Member::admits_secrets`].
//! - **Cache [`Grant::own_copy`] and [`Member::handover`]** for the next container.
//! - **Start and stop the [`Member::watches`].**
//! - **Send [`Input::Tick`]** at [`Member::next_deadline`].
//! - **Log each new element of [`Summary::problems`].** [`Member::summary`] provides the status.
//! - **Keep stepping while the Pod terminates**, so that the member can remove its row.
//!
//! A step takes time in proportion to the number of members, but not to the size of the ConfigMaps. Call
//! [`ConfigMapRevision::decode`], [`Patch::with_data`] and [`Patch::to_json`] outside the supervising thread.
//!
//! # Commands
//!
//! - `kubesup rollout status` prints a [`Summary`]. With `--wait`, it builds a [`ConfigMapRevision`] of
//!   [`Group::config_maps`] and a [`SecretsId`] of [`Group::secrets`], and waits for a final [`Summary::verdict`].
//! - `kubesup rollout retry` and `promote` call [`RolloutState::retry`] or [`RolloutState::promote`], and send
//!   [`Patch::new`]. After a conflict, they read the state and start again.

mod advance;
mod blob;
mod client;
mod error;
pub mod history;
mod id;
mod large;
mod member;
mod message;
mod patch;
mod revision;
mod roster;
mod settings;
mod starts;
mod state;
mod summary;
#[cfg(test)]
mod tests;
mod workload;

pub use blob::Blob;
pub use error::{ErrorKind, RolloutError};
pub use id::{ConfigMapRevisionId, PodId, SecretsId, TemplateHash, TemplateId};
pub use kubesup_settings::MaxUnavailable;
pub use large::{Progress, SHARDS, Shard, ShardId, ShardPatch, SizeLimit, Survey, Waves};
pub use member::{MAX_RECONNECT_DELAY, Member, RECONNECT_DELAY_FACTOR};
pub use message::{
    AttemptProgress, AttemptSpec, Cause, Edits, Event, Grant, Handover, Input, Local, MemberConfig,
    MemberHealth, Output, Promotion, ReplayPhase, Request, Response, RolloutWatchUpdate, Scope,
    SecretProgress, Watches,
};
pub use patch::Patch;
pub use revision::{
    ConfigMapRevision, Contents, MAX_STORED_BYTES, StoredCopyError, stored_copy_key,
};
pub use settings::RolloutSettings;
pub use starts::{StartResult, Starts};
pub use state::{
    Canary, CheckResult, CommandError, Context, Failure, Group, Load, Outcome, Rejection, Role,
    RolloutPhase, RolloutState, Row, Slot, StableTemplate, Stage, StateError,
};
pub use summary::{
    KUBELET_DELAY, MAX_ALWAYS_WATCHING, MAX_MEMBERS, MemberSummary, Peer, Problem, RECOVERY_STEPS,
    Summary, Verdict, Wait,
};
pub use workload::{Owner, Update, Workload, WorkloadKind, WorkloadRef};

/// The annotation that contains the [`RolloutState`].
pub const STATE_ANNOTATION: &str = "kubesup.dev/rollout-state";

/// The annotation that contains the [`Waves`] of a large group.
pub const WAVES_ANNOTATION: &str = "kubesup.dev/rollout-waves";

/// The annotation that contains the [`RolloutPhase`].
pub const PHASE_ANNOTATION: &str = "kubesup.dev/rollout-phase";
