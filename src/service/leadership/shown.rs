//! Derives the election state for templates and for this Pod's role label.

use std::sync::Arc;

use super::{Leadership, Part};
use crate::Clocks;
use kubesup_election::{HolderIdentity, Leaving, Order, Progress, Role};
use kubesup_state::World;

impl Leadership {
    /// Returns the election state in the most recent render request.
    pub fn shown(&self) -> &kubesup_state::Election {
        &self.shown
    }

    /// Returns the observed cluster state with the current election state, and records that election state as rendered.
    pub fn join(&mut self, observed: &Arc<World>, clocks: Clocks) -> Arc<World> {
        if !self.stands() {
            return Arc::clone(observed);
        }
        self.shown = self.election(clocks);
        if let Some((from, joined)) = &self.joined
            && Arc::ptr_eq(from, observed)
            && joined.election == self.shown
        {
            return Arc::clone(joined);
        }
        let mut joined = World::clone(observed);
        joined.election.clone_from(&self.shown);
        let joined = Arc::new(joined);
        self.joined = Some((Arc::clone(observed), Arc::clone(&joined)));
        joined
    }

    /// Returns the election state for templates.
    pub fn election(&self, clocks: Clocks) -> kubesup_state::Election {
        let Some(stand) = self.stand_of() else {
            return kubesup_state::Election::default();
        };
        let holder = self.holder();
        let suitability = match &self.part {
            Part::Elects(elector) => elector.election.suitability(),
            Part::None | Part::Alone(_) => 0,
        };
        let own = self.leads_in().map(|(term, fence)| kubesup_state::Leader {
            holder: holder
                .as_ref()
                .map_or_else(String::new, |(holder, _)| holder.clone()),
            member_id: stand.me.member_id(),
            term,
            suitability,
            fence,
            is_me: true,
        });
        let other = || {
            let (holder, term) = holder.as_ref()?;
            let identity = HolderIdentity::parse(holder)?;
            let fence = self.elector().and_then(|elector| elector.fences.of(*term));
            // Only a directive makes this member the leader, even if the Lease names it.
            (identity.uid != stand.me.uid).then(|| kubesup_state::Leader {
                holder: holder.clone(),
                member_id: identity.member_id(),
                term: *term,
                suitability,
                fence: fence.unwrap_or_default().to_owned(),
                is_me: false,
            })
        };
        kubesup_state::Election {
            progress: self.progress(clocks),
            leader: own.or_else(other),
        }
    }

    fn holder(&self) -> Option<(String, u64)> {
        match &self.part {
            Part::None => None,
            Part::Alone(stand) => Some((stand.me.to_string(), 1)),
            Part::Elects(elector) => {
                let holder = elector.election.holder();
                holder.map(|(holder, term)| (holder.to_owned(), term))
            }
        }
    }

    fn progress(&self, clocks: Clocks) -> kubesup_state::Progress {
        let progress = match &self.part {
            Part::None => Progress::None,
            Part::Alone(_) => Progress::Finished,
            Part::Elects(elector) => elector.election.progress(clocks.lead),
        };
        match progress {
            Progress::None => kubesup_state::Progress::None,
            Progress::InProgress => kubesup_state::Progress::InProgress,
            Progress::NoQuorum => kubesup_state::Progress::NoQuorum,
            Progress::Finished => kubesup_state::Progress::Finished,
        }
    }

    /// Returns the term and acquire version while the program may act as the leader. Returns `None` once a demotion
    /// begins.
    pub(super) fn leads_in(&self) -> Option<(u64, String)> {
        match self.order() {
            Order::Lead { term, fence, .. } if self.ending.is_none() && term > self.demoted => {
                Some((term, fence))
            }
            _ => None,
        }
    }

    /// Returns the value for this Pod's role label, or `None` if kubesup does not manage the label.
    ///
    /// `applied` is the leader in the configuration that the program has applied.
    pub fn role(&self, taken_over: Option<&kubesup_state::Leader>) -> Option<Role> {
        if !self.stand_of().is_some_and(|stand| stand.labelled) {
            return None;
        }
        let leads = self.leads_in().is_some_and(|(term, _)| {
            taken_over.is_some_and(|leader| leader.is_me && leader.term == term)
        });
        match self.leaving {
            // A different Pod may now have this name.
            Some(Leaving::Gone) => None,
            None if leads => Some(Role::Leader),
            _ => Some(Role::Follower),
        }
    }
}
