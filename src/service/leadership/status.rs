//! Derives the election state for templates and for this Pod's role label.

use kubesup_election::{HolderIdentity, Leaving, Progress, Role};

use super::{Leadership, Participation};
use crate::Clocks;

impl Leadership {
    /// Returns the election state for templates.
    pub fn election(&self, clocks: Clocks) -> kubesup_state::Election {
        let Some(config) = self.election_config() else {
            return kubesup_state::Election::default();
        };
        let holder = self.holder();
        let own = self
            .leader_term()
            .map(|(term, acquire_version)| kubesup_state::Leader {
                holder: holder
                    .as_ref()
                    .map_or_else(String::new, |(holder, _)| holder.clone()),
                member_id: config.me.member_id(),
                term,
                acquire_version,
                is_self: true,
            });
        let other = || {
            let (holder, term) = holder.as_ref()?;
            let identity = HolderIdentity::parse(holder)?;
            let acquire_version = self
                .elector()
                .and_then(|elector| elector.acquire_versions.for_term(*term));
            // Only a directive makes this member the leader, even if the Lease names it.
            (identity.uid != config.me.uid).then(|| kubesup_state::Leader {
                holder: holder.clone(),
                member_id: identity.member_id(),
                term: *term,
                acquire_version: acquire_version.unwrap_or_default().to_owned(),
                is_self: false,
            })
        };
        kubesup_state::Election {
            progress: self.progress(clocks),
            leader: own.or_else(other),
        }
    }

    fn holder(&self) -> Option<(String, u64)> {
        match &self.participation {
            Participation::None => None,
            Participation::Alone(config) => Some((config.me.to_string(), 1)),
            Participation::Elects(elector) => {
                let holder = elector.election.holder();
                holder.map(|(holder, term)| (holder.to_owned(), term))
            }
        }
    }

    /// Returns the status of the election.
    pub fn progress(&self, clocks: Clocks) -> Progress {
        match &self.participation {
            Participation::None => Progress::None,
            Participation::Alone(_) => Progress::Finished,
            Participation::Elects(elector) => elector.election.progress(clocks.leadership),
        }
    }

    /// Returns the value for this Pod's role label, or `None` if kubesup does not manage the label.
    pub fn role(&self) -> Option<Role> {
        if !self
            .election_config()
            .is_some_and(|config| config.manages_role_label)
        {
            return None;
        }
        match self.leaving {
            // A different Pod may now have this name.
            Some(Leaving::Gone) => None,
            None if self.promoted_at().is_some() => Some(Role::Leader),
            _ => Some(Role::Follower),
        }
    }
}
