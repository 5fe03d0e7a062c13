//! Detects a promotion that is not making progress. The election steps down if the condition persists.

use std::time::Duration;

use kubesup_election::LeadershipEndReason::{Failed, Stuck, Unhealthy};
use kubesup_lifecycle::Lifecycle;
use kubesup_rollout::Promotion;

use super::Leadership;

/// The progress of the program's promotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PromotionProgress {
    /// The term in which the written files make the program the leader.
    pub accepted: Option<u64>,
    /// The term in which the program has loaded those files.
    pub loaded: Option<u64>,
    /// Whether the `reconfigure` hook is failing.
    pub fails: bool,
}

impl Leadership {
    /// Records the progress of the promotion.
    ///
    /// A slow start or hook is not stuck. A promoted program remains promoted for the term, even if later changes fail.
    pub fn record_promotion(&mut self, progress: PromotionProgress, now: Duration) {
        let held = self.leader_term().map(|(term, _)| term);
        if self.promoted_at().is_none() && progress.loaded == held {
            self.promoted = held.map(|term| (term, now));
        }
        let is_progressing =
            self.promoted_at().is_some() || (progress.accepted == held && !progress.fails);
        self.stuck = held.filter(|_| !is_progressing);
    }

    /// Returns the state of the promotion for the rollout, or `None` without an election.
    pub fn promotion(&self, program: &Lifecycle) -> Option<Promotion> {
        let has_failed = matches!(self.elector()?.ended, Some((_, Failed | Stuck | Unhealthy)));
        let promoted_at = self.promoted_at();
        if promoted_at.is_some_and(|at| program.has_passed_check_since(at)) {
            Some(Promotion::Promoted)
        } else if has_failed && self.leader_term().is_none() {
            Some(Promotion::Failed)
        } else {
            Some(Promotion::Unpromoted)
        }
    }

    /// Returns when the program was promoted, if it is the leader now.
    pub(crate) fn promoted_at(&self) -> Option<Duration> {
        let (term, at) = self.promoted?;
        (self.leader_term()?.0 == term).then_some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::Member;
    use super::*;

    #[test]
    fn promotion_is_stuck_if_render_or_hook_fails() {
        let mut member = Member::leading();
        let mut stuck = |accepted, loaded, fails| {
            member.leadership.record_promotion(
                PromotionProgress {
                    accepted,
                    loaded,
                    fails,
                },
                Duration::ZERO,
            );
            member.leadership.stuck
        };
        assert_eq!(stuck(None, None, false), Some(4), "not rendered");
        assert_eq!(stuck(Some(3), Some(3), false), Some(4), "earlier term");
        assert_eq!(stuck(Some(4), None, false), None, "in progress");
        assert_eq!(stuck(Some(4), None, true), Some(4), "the hook fails");
        assert_eq!(stuck(Some(4), Some(4), false), None, "promoted");
        assert_eq!(stuck(Some(4), None, true), None, "a later change fails");
    }

    #[test]
    fn follower_is_never_stuck() {
        let mut member = Member::new();
        member
            .leadership
            .record_promotion(PromotionProgress::default(), Duration::ZERO);
        assert_eq!(member.leadership.stuck, None);
        let mut member = Member::leading();
        member.leadership.begin_demotion(4);
        member
            .leadership
            .record_promotion(PromotionProgress::default(), Duration::ZERO);
        assert_eq!(member.leadership.stuck, None);
    }
}
