//! Resolves the settings of a Pod template that was read from a cluster.

use k8s_openapi::api::core::v1::{Container, Pod};
use kubesup_check::{CheckInput, Manifests, ResolvedPod, Rule, Subject, subjects};
use kubesup_settings::{Key, Layers, Settings, load};
use kubesup_state::PodIdentity;

use super::container;

/// The settings in a Pod's manifest. Ignores the image and the caller's environment.
pub(super) struct PodSettings(ResolvedPod);

impl PodSettings {
    pub(super) fn of(pod: Pod) -> PodSettings {
        let subject = Subject::in_cluster(pod, None);
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: container::read(&subject).layers,
        };
        let resolved = kubesup_check::resolve_pod(&CheckInput {
            subject: &subject,
            identity: &PodIdentity::default(),
            layers: &layers,
            unknown_variables: &[],
        });
        PodSettings(resolved)
    }

    /// Returns the settings of each container that runs kubesup.
    pub(super) fn of_each_supervisor(pod: &Pod) -> impl Iterator<Item = PodSettings> + use<> {
        pod_for_each_supervisor(pod)
            .into_iter()
            .map(PodSettings::of)
    }

    /// Returns the settings, unless they are invalid.
    pub(super) fn parsed(self) -> Option<Settings> {
        self.0.settings
    }

    /// Returns the names of the annotations and variables that are unknown or have an invalid value.
    pub(super) fn invalid_keys(&self) -> Vec<String> {
        let findings = self.0.findings.iter();
        let invalid = findings.filter(|it| it.rule == Rule::Setting);
        invalid.filter_map(|it| it.key.clone()).collect()
    }

    /// Returns the text of a setting, even if another setting is invalid.
    pub(super) fn get(&self, key: Key) -> Option<&str> {
        let setting = self
            .0
            .effective
            .iter()
            .find(|setting| setting.key == key.name())?;
        Some(&setting.value)
    }
}

/// Returns a copy of the Pod for each container that runs kubesup, without the other such containers.
fn pod_for_each_supervisor(pod: &Pod) -> Vec<Pod> {
    let subjects = subjects(std::slice::from_ref(pod), &Manifests::default(), None);
    let Ok(subjects) = subjects else {
        return vec![pod.clone()];
    };
    let names: Vec<_> = subjects
        .iter()
        .filter_map(|it| it.container.clone())
        .collect();
    let pods = subjects.into_iter().map(|mut subject| {
        let stays = |it: &Container| {
            subject.container.as_ref() == Some(&it.name) || !names.contains(&it.name)
        };
        if let Some(spec) = &mut subject.pod.spec {
            spec.containers.retain(stays);
            if let Some(containers) = &mut spec.init_containers {
                containers.retain(stays);
            }
        }
        subject.pod
    });
    pods.collect()
}
