//! Defines render requests and executes them.
//!
//! The supervisor runs [`Output::Render`](super::Output::Render) on a separate thread, never inside a step.

use std::sync::Arc;

use kubesup_render::error::ConfigErrors;
use kubesup_render::package::BasePackage;
use kubesup_render::renderer::{RenderedConfig, Renderer, ReplicaUse};
use kubesup_render::roles::Roles;
use kubesup_render::template::PeerUse;
use kubesup_render::template::context::ZONE_LABEL;
use kubesup_settings::Settings;
use kubesup_settings::paths::Paths;
use kubesup_state::{BoundLeader, ClusterState, Inputs, Replicas};

/// The inputs of a render.
#[derive(Debug, Clone)]
pub struct RenderRequest {
    /// The cluster state.
    pub cluster_state: Arc<ClusterState>,
    /// The package with the local layers.
    pub base: BasePackage,
    /// The startup settings.
    pub settings: Arc<Settings>,
    /// The service's paths.
    pub paths: Paths,
    /// The purpose of the render.
    pub purpose: Purpose,
    /// The roles in which the templates must render.
    pub roles: Roles,
    /// The revision before an edit, if the edit must not introduce an undefined value.
    pub baseline: Option<Baseline>,
}

/// The revision with which a render compares an edit.
#[derive(Debug, Clone)]
pub struct Baseline {
    /// The content of the ConfigMaps and Secrets.
    pub inputs: Arc<Inputs>,
    /// The package with the local layers.
    pub base: BasePackage,
}

/// The result of a render request.
#[derive(Debug)]
pub struct RenderResult {
    /// The rendered configuration or all errors. `None` if a Lease, the StatefulSet or the peers must be read first.
    pub config: Option<Result<RenderedConfig, ConfigErrors>>,
    /// Whether the templates read the leaders of bound groups. `None` if no binds exist or the templates are invalid.
    pub reads_leaders: Option<bool>,
    /// Whether the package needs the replica count. `None` if the Pod has no StatefulSet or the templates are invalid.
    pub reads_replicas: Option<bool>,
    /// Whether the templates read the EndpointSlices of the peer Service. Always `false` without `rollout: canary`.
    pub reads_peers: bool,
}

/// The purpose of a render.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The inputs or the cluster state changed.
    Change,
    /// A change to the binds of a terminating Pod.
    Terminating,
    /// The program must be demoted in this term.
    Demotion(u64),
    /// The program failed, and returns to an earlier revision that already passed its check.
    Rollback,
}

impl RenderRequest {
    /// Merges, validates and renders the configuration.
    pub fn execute(&self, renderer: &mut Renderer) -> RenderResult {
        let RenderRequest {
            cluster_state,
            base,
            settings,
            paths,
            purpose,
            roles,
            ..
        } = self;
        let base = match base {
            Ok(base) => base,
            Err(errors) => {
                return RenderResult {
                    config: Some(Err(errors.clone())),
                    reads_leaders: None,
                    reads_replicas: None,
                    reads_peers: false,
                };
            }
        };
        let reads_leaders = if cluster_state.binds.is_empty() {
            None
        } else {
            renderer.reads_leaders(cluster_state, base, settings)
        };
        let has_unread_leader = || {
            let mut groups = cluster_state.binds.values();
            groups.any(|group| group.leader == BoundLeader::NotRead)
        };
        let pod = &cluster_state.pod;
        let owner = pod.stateful_set.as_ref();
        let replica_use = owner.and_then(|_| renderer.replica_use(cluster_state, base, settings));
        let lacks_replicas =
            replica_use == Some(ReplicaUse::Template) && pod.replicas == Replicas::NotRead;
        // Wait for the leaders of the bound groups and the replica count, which arrive with the next update. Demotions
        // and rollbacks never wait.
        let may_wait = *purpose == Purpose::Change;
        let waits =
            may_wait && (lacks_replicas || (reads_leaders == Some(true) && has_unread_leader()));
        let reads_peers = settings.rollout_state_name().is_some()
            && match renderer.peer_use(cluster_state, base, settings) {
                Some(PeerUse::Members) => true,
                Some(PeerUse::Zone) => !pod.labels.contains_key(ZONE_LABEL),
                Some(PeerUse::Nothing) | None => false,
            };
        // No purpose justifies files with an incomplete list of members.
        let waits = waits || (reads_peers && cluster_state.omits_peers);
        RenderResult {
            reads_peers,
            config: (!waits).then(|| {
                let config = renderer.make_for(*roles, cluster_state, base, settings, paths)?;
                let config = match purpose {
                    Purpose::Change | Purpose::Terminating => {
                        renderer.stage(config, *roles, cluster_state, settings, paths)?
                    }
                    Purpose::Demotion(_) | Purpose::Rollback => config,
                };
                config.reject_new_blanks(|| self.render_baseline(renderer))
            }),
            reads_leaders,
            reads_replicas: replica_use.map(|found| found != ReplicaUse::Unused),
        }
    }

    /// Renders the baseline in place of the edit, so that only the edit can cause a difference.
    fn render_baseline(&self, renderer: &mut Renderer) -> Option<RenderedConfig> {
        let Baseline { inputs, base } = self.baseline.as_ref()?;
        let mut state = ClusterState::clone(&self.cluster_state);
        state.inputs = Arc::clone(inputs);
        let base = base.as_ref().ok()?;
        renderer
            .make_for(self.roles, &state, base, &self.settings, &self.paths)
            .ok()
    }
}
