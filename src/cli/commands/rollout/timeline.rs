//! Lists a group's stable revisions and its latest one, and selects among them, without any I/O.

#[cfg(test)]
mod tests;

use kubesup_rollout::history::{self, Origin, StoredData};
use kubesup_rollout::{ConfigMapRevision, ConfigMapRevisionId, Verdict};
use serde::Serialize;

/// The revisions of a group, with the oldest first. The last one is the content of the ConfigMaps.
#[derive(Debug)]
pub(in crate::commands) struct Timeline(Vec<Item>);

/// One revision in a [`Timeline`]. A revision that was restored has several.
#[derive(Debug)]
pub(super) struct Item {
    pub(super) id: ConfigMapRevisionId,
    /// When it became stable. For a revision that is not stable, the time is that of the edit.
    pub(super) origin: Origin,
    pub(super) state: State,
    /// The ConfigMaps, unless they were too large to store, or their copy is damaged.
    pub(super) content: Option<ConfigMapRevision>,
}

/// The state of a revision in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum State {
    /// It was stable, until the next revision replaced it.
    Replaced,
    /// It is the fallback for an edit.
    Stable,
    /// It is stable, but new Pods need an older revision to start.
    CannotStart,
    /// It is the latest revision, and has no result yet.
    Progressing,
    /// It is the latest revision, and waits for the user because its release was undone.
    Held,
    /// It is the latest revision, and was rejected or has failed.
    Failed,
}

/// The reason why a command cannot use the revision that it needs.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SelectError {
    #[error(
        "cannot find revision {wanted:?}: it is unknown, or the history has discarded it; the available revisions are {}",
        .available.join(", ")
    )]
    Unknown {
        wanted: String,
        available: Vec<String>,
    },
    #[error(
        "cannot use revision {id}: it exceeded the limit of 1 MiB, or its stored copy is damaged; the available revisions are {}",
        .available.join(", ")
    )]
    NotStored {
        id: ConfigMapRevisionId,
        available: Vec<String>,
    },
    #[error("cannot undo revision {0}: the history has no earlier revision")]
    NoPrevious(ConfigMapRevisionId),
}

/// A revision with its content, and the revision that it has replaced.
pub(super) struct Selected<'a> {
    pub(super) item: &'a Item,
    pub(super) content: &'a ConfigMapRevision,
    pub(super) previous: Option<&'a Item>,
}

impl Timeline {
    /// Combines the stored history with the current ConfigMaps. `verdict` is the group's result for those.
    pub(super) fn new(
        stable: ConfigMapRevisionId,
        data: &StoredData,
        (latest, origin): (&ConfigMapRevision, Origin),
        verdict: &Verdict,
    ) -> Timeline {
        let item = |id, origin| Item {
            id,
            origin,
            state: State::Replaced,
            content: if id == latest.id() {
                Some(latest.clone())
            } else {
                history::copy(data, id)
            },
        };
        let entries = history::stable_entries(data).into_iter().rev();
        let mut items: Vec<_> = entries.map(|it| item(it.revision, it.origin)).collect();
        // The Pods of an earlier release store the stable revision without an entry.
        if items.last().map(|it| it.id) != Some(stable) {
            items.push(item(stable, Origin::default()));
        }
        if let Some(item) = items.last_mut() {
            item.state = match verdict {
                Verdict::CannotStart(..) => State::CannotStart,
                _ => State::Stable,
            };
        }
        if latest.id() != stable {
            let state = match verdict {
                Verdict::Held => State::Held,
                Verdict::Failed | Verdict::NoLeader(_) | Verdict::Rejected { .. } => State::Failed,
                _ => State::Progressing,
            };
            items.push(Item {
                state,
                ..item(latest.id(), origin)
            });
        }
        Timeline(items)
    }

    /// Returns each revision with the one that it has replaced.
    pub(super) fn steps(&self) -> impl Iterator<Item = (Option<&Item>, &Item)> {
        let previous = std::iter::once(None).chain(self.0.iter().map(Some));
        previous.zip(&self.0)
    }

    /// Returns the content of a revision, if it is known.
    pub(in crate::commands) fn content(
        &self,
        id: ConfigMapRevisionId,
    ) -> Option<&ConfigMapRevision> {
        self.0.iter().find(|it| it.id == id)?.content.as_ref()
    }

    /// Returns the last occurrence of the revision with this ID.
    pub(super) fn find(&self, wanted: &str) -> Result<Selected<'_>, SelectError> {
        let found = self.steps().filter(|(_, it)| it.id.to_string() == wanted);
        let (previous, item) = found.last().ok_or_else(|| SelectError::Unknown {
            wanted: wanted.to_owned(),
            available: self.available(),
        })?;
        self.select(previous, item)
    }

    /// Returns the revision before the latest. That is the stable revision, unless the latest revision is stable.
    pub(super) fn before(&self, latest: ConfigMapRevisionId) -> Result<Selected<'_>, SelectError> {
        let earlier = self.steps().filter(|(_, it)| it.id != latest);
        let (previous, item) = earlier.last().ok_or(SelectError::NoPrevious(latest))?;
        self.select(previous, item)
    }

    fn select<'a>(
        &self,
        previous: Option<&'a Item>,
        item: &'a Item,
    ) -> Result<Selected<'a>, SelectError> {
        let content = item
            .content
            .as_ref()
            .ok_or_else(|| SelectError::NotStored {
                id: item.id,
                available: self.available(),
            })?;
        Ok(Selected {
            item,
            content,
            previous,
        })
    }

    /// Returns the IDs of the revisions whose content is known, with the oldest first.
    fn available(&self) -> Vec<String> {
        let mut ids = Vec::new();
        for item in self.0.iter().filter(|it| it.content.is_some()) {
            let id = item.id.to_string();
            ids.retain(|it| *it != id);
            ids.push(id);
        }
        ids
    }
}
