//! Tracks the leader's acquire version, which is the `resourceVersion` of the acquiring write.
//!
//! A follower learns the version by observing that write, or from the leader's annotation on the Lease.

use super::{ObservedBy, Record};

/// The acquire version of the latest observed leadership.
#[derive(Debug, Clone, Default)]
pub struct AcquireVersionTracker {
    leadership: Option<(String, u64)>,
    acquire_version: Option<(u64, String)>,
}

impl AcquireVersionTracker {
    /// Records an observed Lease. `annotated` is the term and acquire version from the leader's annotation.
    pub fn observe(
        &mut self,
        record: &Record,
        annotated: Option<(u64, String)>,
        observed_by: ObservedBy,
    ) {
        let leadership = (record.holder.clone(), record.term);
        // A watch delivers every change, so a new holder or term identifies the acquiring write, except in the very
        // first observation.
        let begins = observed_by == ObservedBy::Changed
            && self
                .leadership
                .as_ref()
                .is_some_and(|previous| *previous != leadership);
        if let Some(annotated) = annotated.filter(|(term, _)| *term == record.term) {
            self.acquire_version = Some(annotated);
        } else if begins && !record.holder.is_empty() && is_acquire_version(&record.version) {
            self.acquire_version = Some((record.term, record.version.clone()));
        }
        self.leadership = Some(leadership);
    }

    /// Returns the acquire version of `term`, if known.
    pub fn for_term(&self, term: u64) -> Option<&str> {
        let acquire_version = self
            .acquire_version
            .as_ref()
            .filter(|(recorded_term, _)| *recorded_term == term);
        acquire_version.map(|(_, acquire_version)| acquire_version.as_str())
    }
}

/// Returns whether `text` is a numeric etcd `resourceVersion`.
pub fn is_acquire_version(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit()) && text.parse::<u64>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(holder: &str, term: u64, version: &str) -> Record {
        Record {
            holder: holder.into(),
            term,
            version: version.into(),
            ..Record::default()
        }
    }

    #[test]
    fn records_version_of_acquiring_write_only() {
        let mut tracker = AcquireVersionTracker::default();
        tracker.observe(&held("", 3, "10"), None, ObservedBy::Listed);
        assert_eq!(tracker.for_term(3), None);
        tracker.observe(&held("a", 4, "11"), None, ObservedBy::Changed);
        tracker.observe(&held("a", 4, "12"), None, ObservedBy::Changed);
        assert_eq!(tracker.for_term(4), Some("11"));
        tracker.observe(&held("b", 5, "15"), None, ObservedBy::Changed);
        assert_eq!(
            (tracker.for_term(4), tracker.for_term(5)),
            (None, Some("15"))
        );
    }

    #[test]
    fn uses_annotation_of_current_term_after_gap() {
        let mut tracker = AcquireVersionTracker::default();
        let annotation = |term: u64| Some((term, "11".to_owned()));
        tracker.observe(&held("a", 4, "20"), annotation(3), ObservedBy::Listed);
        assert_eq!(
            tracker.for_term(4),
            None,
            "the annotation is for another term"
        );
        tracker.observe(&held("a", 4, "21"), annotation(4), ObservedBy::Changed);
        assert_eq!(tracker.for_term(4), Some("11"));
        tracker.observe(&held("b", 6, "30"), annotation(4), ObservedBy::Listed);
        assert_eq!(
            tracker.for_term(6),
            None,
            "the acquiring write may have been missed"
        );
    }
}
