//! Defines render requests and executes them.
//!
//! The supervisor runs [`Output::Render`](super::Output::Render) on a separate thread, never inside a step.

use std::sync::Arc;

use kubesup_common::paths::Paths;
use kubesup_common::settings::Settings;
use kubesup_render::package::Base;
use kubesup_render::revision::{Renderer, Revision};
use kubesup_state::{BoundLeader, World};

/// The inputs of a render.
#[derive(Debug, Clone)]
pub struct Request {
    /// The cluster state.
    pub world: Arc<World>,
    /// The package with the local layers.
    pub base: Base,
    /// The startup settings.
    pub settings: Arc<Settings>,
    /// The service's paths.
    pub paths: Paths,
    /// The purpose of the render.
    pub purpose: Purpose,
}

/// The result of a render request.
#[derive(Debug)]
pub struct Made {
    /// The rendered configuration or all errors. `None` if the leaders of the bound groups must be read first.
    pub revision: Option<Result<Revision, Vec<String>>>,
    /// Whether the templates read the leaders of bound groups. `None` if no binds exist or the templates are invalid.
    pub reads_leaders: Option<bool>,
}

/// The purpose of a render.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The inputs changed.
    Change,
    /// The program must be demoted in this term.
    Demotion(u64),
    /// The program failed, and the next start uses an earlier revision that already passed its check.
    Fallback,
    /// The cluster state changed while an edit is rejected. The render uses the current inputs.
    Refresh,
}

impl Request {
    /// Merges, validates and renders the configuration, within the render budgets.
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
        // Wait for the leaders of the bound groups, which arrive with the next update. Demotions and rollbacks never
        // wait.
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
