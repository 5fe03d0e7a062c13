//! Tracks the leader's acquire version, which is the `resourceVersion` of the acquiring write.
//!
//! A follower learns the version by observing that write, or from the leader's annotation on the Lease.

use super::{Record, Sighting};

/// The acquire version of the latest observed leadership.
#[derive(Debug, Clone, Default)]
pub struct Seen {
    lead: Option<(String, u64)>,
    fence: Option<(u64, String)>,
}

impl Seen {
    /// Records an observed Lease. `annotated` is the term and acquire version from the leader's annotation.
    pub fn see(&mut self, record: &Record, noted: Option<(u64, String)>, sighting: Sighting) {
        let lead = (record.holder.clone(), record.term);
        // A watch delivers every change, so a new holder or term identifies the acquiring write, except in the very
        // first observation.
        let begins =
            sighting == Sighting::Changed && self.lead.as_ref().is_some_and(|known| *known != lead);
        if let Some(noted) = noted.filter(|(term, _)| *term == record.term) {
            self.fence = Some(noted);
        } else if begins && !record.holder.is_empty() && is_fence(&record.version) {
            self.fence = Some((record.term, record.version.clone()));
        }
        self.lead = Some(lead);
    }

    /// Returns the acquire version of `term`, if known.
    pub fn of(&self, term: u64) -> Option<&str> {
        let fence = self.fence.as_ref().filter(|(known, _)| *known == term);
        fence.map(|(_, fence)| fence.as_str())
    }
}

/// Returns whether `text` is a numeric etcd `resourceVersion`.
pub fn is_fence(text: &str) -> bool {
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
        let mut seen = Seen::default();
        seen.see(&held("", 3, "10"), None, Sighting::Listed);
        assert_eq!(seen.of(3), None);
        seen.see(&held("a", 4, "11"), None, Sighting::Changed);
        seen.see(&held("a", 4, "12"), None, Sighting::Changed);
        assert_eq!(seen.of(4), Some("11"));
        seen.see(&held("b", 5, "15"), None, Sighting::Changed);
        assert_eq!((seen.of(4), seen.of(5)), (None, Some("15")));
    }

    #[test]
    fn uses_annotation_of_current_term_after_gap() {
        let mut seen = Seen::default();
        let note = |term: u64| Some((term, "11".to_owned()));
        seen.see(&held("a", 4, "20"), note(3), Sighting::Listed);
        assert_eq!(seen.of(4), None, "the annotation is for another term");
        seen.see(&held("a", 4, "21"), note(4), Sighting::Changed);
        assert_eq!(seen.of(4), Some("11"));
        seen.see(&held("b", 6, "30"), note(4), Sighting::Listed);
        assert_eq!(
            seen.of(6),
            None,
            "the acquiring write may have been missed"
        );
    }
}
