//! Owns what a revision is asked for with, and how that becomes the answer. Never called by a step: whoever executes
//! [`Output::Render`](super::Output::Render) calls it, apart from the thread that supervises.

use std::sync::Arc;

use kubesup_common::paths::Paths;
use kubesup_common::settings::Settings;
use kubesup_render::package::Base;
use kubesup_render::revision::{Renderer, Revision};
use kubesup_state::{BoundLeader, World};

/// What a revision is made from.
#[derive(Debug, Clone)]
pub struct Request {
    /// The view.
    pub world: Arc<World>,
    /// The package with the own layers.
    pub base: Base,
    /// The settings of this start.
    pub settings: Arc<Settings>,
    /// Where the service lives.
    pub paths: Paths,
    /// Why.
    pub purpose: Purpose,
}

/// What came of it.
#[derive(Debug)]
pub struct Made {
    /// The revision, or everything that is wrong; `None`: who leads what is bound is to be seen before.
    pub revision: Option<Result<Revision, Vec<String>>>,
    /// Whether templates read who leads what is bound; `None` when nothing is bound, or they cannot be read themselves.
    pub reads_leaders: Option<bool>,
}

/// Why a revision is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Something is different.
    Change,
    /// The program is to go on without the lead of this term.
    Demotion(u64),
    /// The program has failed, and its next start waits for what it had taken over before. That has passed its check.
    Fallback,
    /// The cluster state changed while an edit is rejected. The render uses the current inputs.
    Refresh,
}

impl Request {
    /// Merges, checks and renders. Takes as long as the inputs say, within the budgets of a rendering.
    pub fn make(&self, renderer: &mut Renderer) -> Made {
        let Request {
            world,
            base,
            settings,
            paths,
            purpose,
        } = self;
        let base = match base {
            Ok(base) => base,
            Err(problems) => {
                return Made {
                    revision: Some(Err(problems.clone())),
                    reads_leaders: None,
                };
            }
        };
        let reads_leaders = if world.binds.is_empty() {
            None
        } else {
            renderer.reads_leaders(world, base, settings)
        };
        let not_seen = || {
            let mut groups = world.binds.values();
            groups.any(|group| group.leader == BoundLeader::NotRead)
        };
        // They would be rendered with less than will be known in a moment, when the next view comes.
        // A demotion waits for nobody, nor does a program that is down.
        let may_wait = matches!(purpose, Purpose::Change | Purpose::Refresh);
        let waits = may_wait && reads_leaders == Some(true) && not_seen();
        Made {
            revision: (!waits).then(|| {
                let revision = renderer.make(world, base, settings, paths)?;
                match purpose {
                    Purpose::Change | Purpose::Refresh => {
                        renderer.stage(revision, world, settings, paths)
                    }
                    Purpose::Demotion(_) | Purpose::Fallback => Ok(revision),
                }
            }),
            reads_leaders,
        }
    }
}
