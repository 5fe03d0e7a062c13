//! Keeps `kubesup rollout status` from reporting the result of a change other than its own, without any I/O.

#[cfg(test)]
mod tests;

use std::fmt;

use kubesup_rollout::{ConfigMapRevision, ConfigMapRevisionId, RolloutPhase, TemplateId, Verdict};
use kubesup_settings::ObjectKind;
use kubesup_state::References;

use super::report::Report;

/// The change that the live objects request at one poll. A revision that lacks a required ConfigMap is unknown.
#[derive(Debug, Clone, Default)]
pub(super) struct Request {
    /// The revision of the ConfigMaps that the Pod template names. It lacks any that only the image names.
    of_template: Option<ConfigMapRevisionId>,
    /// The ConfigMaps that the members use, and their revision. These names change only at the end of a release.
    of_members: Option<(Vec<String>, ConfigMapRevisionId)>,
    /// The workload's Pod template.
    template: Option<TemplateId>,
    /// The Pod template that an undo of the current release would restore.
    replaced_template: Option<TemplateId>,
    progress: Progress,
}

/// How far the members are with the revision of their ConfigMaps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Progress {
    #[default]
    Unnoticed,
    Started,
    /// The revision is stable or has failed, but the command would keep waiting, for example for a Pod.
    Decided,
    /// The command has a result for the revision.
    Ended,
}

impl Request {
    pub(super) fn of(report: &Report) -> Request {
        let references = report.owner.settings().map(|it| References::of(&it));
        let required: Vec<&String> = (references.iter().flat_map(References::iter))
            .filter(|(_, kind, object)| *kind == ObjectKind::ConfigMap && !object.optional)
            .map(|(.., object)| &object.name)
            .collect();
        let lacks = |revision: &ConfigMapRevision, name: &String| {
            required.contains(&name) && !revision.contents().contains_key(name)
        };
        let (group, latest) = (report.summary.group.as_ref(), &report.latest);
        let template = report.owner.object().map(|it| it.workload.template);
        let stable_template = group.and_then(|it| it.stable_template).map(|it| it.id);
        let progress = match (
            group.filter(|it| it.target == latest.id()),
            report.verdict(),
        ) {
            (None, _) => Progress::Unnoticed,
            (Some(group), Verdict::Progressing | Verdict::NoReplicas) => match group.phase() {
                RolloutPhase::Progressing => Progress::Started,
                _ => Progress::Decided,
            },
            (Some(_), _) => Progress::Ended,
        };
        Request {
            of_template: (report.of_template.as_ref())
                .filter(|it| !required.iter().any(|name| lacks(it, name)))
                .map(ConfigMapRevision::id),
            of_members: group
                .filter(|it| !it.config_maps.iter().any(|name| lacks(latest, name)))
                .map(|it| (it.config_maps.clone(), latest.id())),
            template,
            replaced_template: stable_template.filter(|id| template.is_some_and(|it| it != *id)),
            progress,
        }
    }

    fn members_revision(&self) -> Option<ConfigMapRevisionId> {
        self.of_members.as_ref().map(|(_, revision)| *revision)
    }

    /// Returns whether the group has already decided about everything that is requested.
    fn is_decided(&self) -> bool {
        self.progress >= Progress::Decided
            && self.replaced_template.is_none()
            && (self.of_template).is_none_or(|it| Some(it) == self.members_revision())
    }

    /// Returns whether the members' ConfigMaps decide, because no release is about to change their names.
    fn relies_on_members(&self) -> bool {
        self.progress == Progress::Ended
            || (self.of_template.is_none() && self.progress >= Progress::Started)
    }

    /// Fails unless `wanted` is the latest revision.
    pub(super) fn expect_latest(&self, wanted: ConfigMapRevisionId) -> Result<(), Mismatch> {
        let of_template = self.of_template.filter(|_| !self.relies_on_members());
        let known = [of_template, self.members_revision()];
        if known.contains(&Some(wanted)) {
            return Ok(());
        }
        Err(match known.into_iter().flatten().next() {
            Some(latest) => Mismatch::NotLatest { wanted, latest },
            None => Mismatch::Unknown(wanted),
        })
    }
}

/// The reason why the command has no result for its own change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mismatch {
    /// The ConfigMaps have changed while the command was waiting.
    Replaced {
        own: ConfigMapRevisionId,
        latest: ConfigMapRevisionId,
    },
    /// The workload has returned to its previous Pod template while the command was waiting.
    Undone,
    /// `--revision` names another revision than the latest.
    NotLatest {
        wanted: ConfigMapRevisionId,
        latest: ConfigMapRevisionId,
    },
    /// `--revision` cannot be compared with the latest revision.
    Unknown(ConfigMapRevisionId),
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mismatch::Replaced { own, latest } => write!(
                f,
                "revision {own} was replaced by revision {latest}; to wait for that revision, run this command again"
            ),
            Mismatch::Undone => f.write_str(
                "the release was undone; to wait for the previous Pod template, run this command again",
            ),
            Mismatch::NotLatest { wanted, latest } => write!(
                f,
                "revision {wanted} is not the latest revision, which is {latest}"
            ),
            Mismatch::Unknown(wanted) => write!(
                f,
                "cannot find revision {wanted}: no member has joined, or a ConfigMap does not exist"
            ),
        }
    }
}

/// The change that one `--wait` waits for.
pub(super) struct Pin {
    /// The value of `--revision`.
    wanted: Option<ConfigMapRevisionId>,
    /// The first request. A later poll adds only the revisions that were unknown.
    own: Option<Request>,
}

impl Pin {
    pub(super) fn new(wanted: Option<ConfigMapRevisionId>) -> Pin {
        Pin { wanted, own: None }
    }

    /// Fails if the poll describes another change. `is_early` is set while a concurrent apply can still arrive, and
    /// `has_result` if the command would otherwise end.
    pub(super) fn check(
        &mut self,
        live: &Request,
        is_early: bool,
        has_result: bool,
    ) -> Result<(), Mismatch> {
        match self.wanted.map(|wanted| live.expect_latest(wanted)) {
            Some(Err(_)) if is_early && self.own.is_none() => Ok(()),
            Some(Err(Mismatch::Unknown(_))) if !has_result => Ok(()),
            Some(result) => self.follow(live).and(result),
            // Such a request can precede the command's own change.
            None if is_early && self.own.is_none() && live.is_decided() => Ok(()),
            None => self.follow(live),
        }
    }

    fn follow(&mut self, live: &Request) -> Result<(), Mismatch> {
        let own = self.own.get_or_insert_with(|| live.clone());
        own.of_template = own.of_template.or(live.of_template);
        if own.of_members.is_none() {
            own.of_members.clone_from(&live.of_members);
        }
        let of_members = match (&own.of_members, &live.of_members) {
            (Some(own), Some(latest)) if own.0 == latest.0 && live.relies_on_members() => {
                Some((own.1, latest.1))
            }
            _ => None,
        };
        let pairs = [of_members, own.of_template.zip(live.of_template)];
        if let Some((own, latest)) = pairs.into_iter().flatten().find(|(a, b)| a != b) {
            return Err(Mismatch::Replaced { own, latest });
        }
        if own.replaced_template.is_some() && own.replaced_template == live.template {
            return Err(Mismatch::Undone);
        }
        Ok(())
    }
}
