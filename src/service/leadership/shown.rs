//! Owns what is shown of the election: to templates, and on the own Pod's label. Never takes part in it.

use std::sync::Arc;

use super::{Leadership, Part};
use crate::Clocks;
use kubesup_election::{HolderIdentity, Leaving, Order, Progress, Role};
use kubesup_state::World;

impl Leadership {
    /// What the newest rendering was asked for with.
    pub fn shown(&self) -> &kubesup_state::Election {
        &self.shown
    }

    /// The observed world with the election as it is now: from here on that is what has been shown.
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

    /// The election as templates see it.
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
            // The own member leads by an order only.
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

    /// The term in which the program may lead, and its fence: not while it gives that up, nor after it has.
    pub(super) fn leads_in(&self) -> Option<(u64, String)> {
        match self.order() {
            Order::Lead { term, fence, .. } if self.ending.is_none() && term > self.demoted => {
                Some((term, fence))
            }
            _ => None,
        }
    }

    /// What the own Pod's label is to say; `None`: nobody keeps it. `taken_over` is the lead that the program has taken over, if
    /// it runs with one.
    pub fn role(&self, taken_over: Option<&kubesup_state::Leader>) -> Option<Role> {
        if !self.stand_of().is_some_and(|stand| stand.labelled) {
            return None;
        }
        let leads = self.leads_in().is_some_and(|(term, _)| {
            taken_over.is_some_and(|leader| leader.is_me && leader.term == term)
        });
        match self.leaving {
            // The Pod of our name is another's.
            Some(Leaving::Gone) => None,
            None if leads => Some(Role::Leader),
            _ => Some(Role::Follower),
        }
    }
}
