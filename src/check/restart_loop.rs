//! Finds a file that depends on the Pod's own readiness, and whose change restarts the program.

use std::sync::Arc;

use kubesup_render::renderer::RenderedConfig;
use kubesup_render::restarts;
use kubesup_state::{ClusterState, DEFAULT_PORT};

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// Compares the files of a ready Pod with those of an unready Pod.
pub(crate) fn finding(
    target: &Target<'_>,
    mut render: impl FnMut(&ClusterState) -> Option<RenderedConfig>,
) -> Option<Finding> {
    // Without a probe, a restart does not change the readiness.
    target.subject.manifest()?.readiness_probe.as_ref()?;
    let ready = render(&with_readiness(target, true)?)?;
    let unready = render(&with_readiness(target, false)?)?;
    let (path, _) = ready.files.iter().find(|&(path, text)| {
        restarts::for_file(path, &ready.package, target.settings)
            && unready.files.get(path) != Some(text)
    })?;
    let text = format!(
        "{path} depends on this Pod's readiness, so each restart of the program causes another"
    );
    let fix = "list the peers with svc.members, which ignores readiness, or reload a file in config/ with kubesup.dev/reconfigure";
    Some(Finding::new(Rule::RestartLoop, text).with_suggestion(&[fix]))
}

/// Returns the cluster state in which the Pod's Service lists the Pod with this result of its probe.
fn with_readiness(target: &Target<'_>, passes: bool) -> Option<ClusterState> {
    let service = target.settings.service.as_ref()?;
    let spec = target.service(service)?.spec.as_ref()?;
    let mut state = ClusterState::clone(target.observed.state.as_ref()?);
    let me = Arc::make_mut(&mut state.members).get_mut(state.pod.member_id().as_str())?;
    let endpoint = Arc::make_mut(me);
    endpoint.serving = passes;
    endpoint.ready = passes || spec.publish_not_ready_addresses == Some(true);
    for port in spec.ports.iter().flatten() {
        let name = port.name.as_deref().unwrap_or(DEFAULT_PORT);
        Arc::make_mut(&mut endpoint.ports).insert(name.to_owned(), port.port);
    }
    for group in state.binds.values_mut() {
        if group.service == *service && group.namespace == target.namespace && !group.is_address {
            group
                .members
                .insert(Arc::clone(&me.member_id), Arc::clone(me));
        }
    }
    Some(state)
}
