//! Rule 8: makes an edit stable that the next edit has replaced, if a Pod has started with it.
//!
//! That edit is the Pod's own copy, so no rollback undoes it there. If the group kept its older stable revision, a new
//! Pod or a rollback could allow what that Pod denies. The older revision may also not work with a new Pod template.

use std::collections::BTreeMap;

use super::Observation;
use crate::history::MAX_REVISIONS;
use crate::{Cause, ConfigMapRevisionId, Group, Row};

/// Makes the newest own copy stable. The target is no candidate, because it can still fail.
pub(super) fn adopt_own_copy(group: &mut Group, seen: &Observation<'_>) {
    let Some(copy) = newest_own_copy(group, seen) else {
        return;
    };
    let is_justified = has_left_stable(group) || may_replace_stable(group, seen, copy);
    if !is_justified
        || seen.lacks_reports
        || seen.witnesses_of(copy).next().is_none()
        || group.lacks_leader(copy, |id| seen.pods.is_available(id))
    {
        return;
    }
    if group.position(group.stable).is_none() {
        group.replaced.insert(0, group.stable);
    }
    let was_complete = group.target == group.stable;
    group.set_stable(copy);
    if was_complete {
        group.begin();
    }
}

/// Returns the newest own copy of an available member, unless it is known to be older than the stable revision.
///
/// An edit has no known position if it has never been the target. The most common such edit comes last.
fn newest_own_copy(group: &Group, seen: &Observation<'_>) -> Option<ConfigMapRevisionId> {
    let mut counts: BTreeMap<ConfigMapRevisionId, usize> = BTreeMap::new();
    for (id, row) in &group.rows {
        let is_edit = ![group.stable, group.target].contains(&row.revision);
        if is_edit && row.is_fallback && seen.pods.is_available(*id) {
            *counts.entry(row.revision).or_default() += 1;
        }
    }
    let ranked = (counts.into_iter()).map(|(copy, count)| (group.position(copy), count, copy));
    let later =
        ranked.filter(|(position, _, copy)| position.is_none() || group.is_later_edit(*copy));
    later.max().map(|(.., copy)| copy)
}

/// Returns whether no member has the stable revision, or returns to it if an edit fails.
fn has_left_stable(group: &Group) -> bool {
    let has_left =
        |row: &Row| row.revision != group.stable && row.is_fallback && row.slot.is_none();
    group.rows.values().all(has_left)
}

/// Returns whether the copy is a later edit that works wherever it runs, and no Pod of another template needs the stable
/// revision.
fn may_replace_stable(group: &Group, seen: &Observation<'_>, copy: ConfigMapRevisionId) -> bool {
    let template = group.rows.values().next().map(|row| row.template_hash);
    let works = (group.rows.iter())
        .filter(|(_, row)| row.revision == copy)
        .all(|(id, row)| row.outcome.has_worked() && seen.pods.is_available(*id));
    group.is_later_edit(copy)
        && (group.rows.values()).all(|row| Some(row.template_hash) == template)
        && works
        && seen.witnesses_of(copy).all(|it| !it.fails_check)
}

impl Group {
    /// Records that `next` is about to replace the target.
    pub(super) fn record_replaced_target(&mut self, next: ConfigMapRevisionId) {
        let target = self.target;
        self.replaced.retain(|it| *it != target);
        // A Pod keeps an edit with which it has started, even if another Pod has refused to reload it.
        let is_kept = self.failure().is_none_or(|it| it.cause == Cause::Reload);
        if next == self.stable {
            self.replaced.clear();
        } else if is_kept && target != self.stable {
            self.replaced.push(target);
            let excess = self.replaced.len().saturating_sub(MAX_REVISIONS);
            self.replaced.drain(..excess);
        }
    }

    /// Returns whether the revision is known to be newer than the stable one.
    pub(crate) fn is_later_edit(&self, revision: ConfigMapRevisionId) -> bool {
        revision == self.target || self.position(revision) > self.position(self.stable)
    }

    /// Returns the position of a [replaced](Group::replaced) revision. A later edit has a higher one.
    fn position(&self, revision: ConfigMapRevisionId) -> Option<usize> {
        self.replaced.iter().position(|it| *it == revision)
    }
}
