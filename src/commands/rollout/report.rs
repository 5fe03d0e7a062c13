//! Formats the progress of a rollout. Other Pods write the state, so all text from it is escaped.

use kubesup_rollout::{ConfigMapSnapshot, MemberSummary, Phase, Slot, Stage, Summary, Wait};
use kubesup_settings::printable;
use serde_json::{Value, json};

use crate::display::table::{ColorMode, plain, table};

/// A group's rollout, compared with the live ConfigMaps.
pub(super) struct Report {
    pub(super) summary: Summary,
    /// The current content of the entry's ConfigMaps.
    pub(super) latest: ConfigMapSnapshot,
}

impl Report {
    /// Returns the phase of the latest revision.
    pub(super) fn phase(&self) -> Phase {
        self.summary.phase_of(self.latest.revision())
    }

    /// Returns whether the latest revision is stable, and no Pod has yet to verify it.
    pub(super) fn is_finished(&self) -> bool {
        self.phase() == Phase::Complete && self.summary.waiting.is_none()
    }

    /// Returns one line with the result of the latest revision, or with the next step.
    pub(super) fn progress(&self) -> String {
        let Some(entry) = &self.summary.group else {
            return Wait::Join.to_string();
        };
        let (latest, stable) = (self.latest.revision(), entry.stable);
        let waiting = self
            .summary
            .waiting
            .as_ref()
            .map(|wait| format!("; {wait}"))
            .unwrap_or_default();
        let line = if latest != entry.target {
            let absent = entry
                .config_maps
                .iter()
                .filter(|name| !self.latest.contents().contains_key(*name))
                .map(|name| format!("; ConfigMap {name} does not exist"));
            let line = format!("revision {latest}: waiting for a member to start the rollout");
            std::iter::once(line).chain(absent).collect()
        } else if let Some(failure) = entry.failure() {
            format!(
                "revision {latest} failed on {}: {}; the stable revision is {stable}{waiting}; fix or revert the \
                 edit, or run kubesup rollout retry",
                failure.pod, failure.reason
            )
        } else if self.is_finished() {
            format!("revision {latest} successfully rolled out")
        } else {
            let rows = entry.rows.values();
            let updated = rows.filter(|row| row.revision == latest);
            let (updated, members) = (updated.count(), entry.rows.len());
            format!("revision {latest}: {updated} of {members} members updated{waiting}")
        };
        printable::line(&line).into_owned()
    }

    /// Returns one line for each problem.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.summary
            .problems
            .iter()
            .map(|problem| format!("warning: {problem}"))
    }

    /// Returns the revisions, the progress, the problems and a table of the members.
    pub(super) fn text(&self, object: &str) -> String {
        let entry = self.summary.group.as_ref();
        let mut lines = vec![
            format!("state     {object}"),
            format!("phase     {}", self.phase()),
        ];
        if let Some(entry) = entry {
            let promoted = if entry.stage == Stage::Promoted {
                " (promoted)"
            } else {
                ""
            };
            lines.push(format!("stable    {}", entry.stable));
            lines.push(format!("target    {}{promoted}", entry.target));
        }
        lines.push(format!("status    {}", self.progress()));
        lines.extend(self.warnings());
        let row = |member: &MemberSummary| {
            let revision = member.row.map(|row| row.revision.to_string());
            let older = "";
            vec![
                plain(&member.name),
                plain(if member.available { "yes" } else { "no" }),
                plain(&revision.unwrap_or_default()),
                plain(&format!(
                    "{}{older}",
                    member_state(member).unwrap_or("not joined")
                )),
            ]
        };
        let rows: Vec<_> = self.summary.members.iter().map(row).collect();
        let table = table(
            &["POD", "AVAILABLE", "REVISION", "STATE"],
            &rows,
            ColorMode::None,
        );
        format!("{}\n\n{table}", lines.join("\n"))
    }

    pub(super) fn to_json(&self) -> Value {
        let entry = self.summary.group.as_ref();
        let members = self.summary.members.iter().map(|member| {
            json!({
                "pod": member.name,
                "available": member.available,
                "revision": member.row.map(|row| row.revision),
                "state": member_state(member),
            })
        });
        json!({
            "phase": self.phase().to_string(),
            "message": self.progress(),
            "latest": entry.map(|_| self.latest.revision()),
            "target": entry.map(|entry| entry.target),
            "stable": entry.map(|entry| entry.stable),
            "promoted": entry.is_some_and(|entry| entry.stage == Stage::Promoted),
            "failure": entry.and_then(|entry| entry.failure()),
            "members": members.collect::<Vec<_>>(),
            "errors": self.summary.problems.iter().map(ToString::to_string).collect::<Vec<_>>(),
        })
    }
}

fn member_state(member: &MemberSummary) -> Option<&'static str> {
    member.row.map(|row| match row.slot {
        None => "verified",
        Some(Slot::Reload) => "updating",
        Some(Slot::Restart) => "restarting",
    })
}
