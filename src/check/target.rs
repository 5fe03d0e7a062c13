//! Defines the inputs for checking one container.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use k8s_openapi::api::core::v1::Service;
use kubesup_manifests::{MissingKey, Objects};
use kubesup_render::package::{Package, overlay};
use kubesup_settings::paths::Paths;
use kubesup_settings::{Layer, Layers, Settings};
use kubesup_state::ObservedState;

use crate::subject::Subject;

/// A container with valid settings, and the inputs that `kubesup run` would have in it.
#[derive(Debug, Clone, Copy)]
pub struct Target<'a> {
    /// The Pod and the container.
    pub subject: &'a Subject,
    /// The Pod's namespace.
    pub namespace: &'a str,
    /// The settings in effect.
    pub settings: &'a Settings,
    /// All settings layers except the Pod's.
    pub layers: &'a Layers,
    /// The settings layer of the Pod.
    pub pod_layer: &'a Layer,
    /// The objects in the manifests that the Pod can use.
    pub objects: &'a Objects,
    /// The configuration variables whose Secret or key is not in those objects.
    pub missing_keys: &'a [MissingKey],
    /// The result of watching those objects.
    pub observed: &'a ObservedState,
    /// The package with its local layers and the command after `--`, or `None` if it cannot be read.
    pub base: Option<&'a Package>,
    /// Whether the image may contain more of the package.
    pub completeness: Completeness,
    /// The directories for rendered files.
    pub paths: &'a Paths,
    /// A flag that stops the render when its time is up.
    pub cancel: &'a Arc<AtomicBool>,
}

/// How much of the package is available to the check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completeness {
    /// The complete package is available.
    Complete,
    /// The image may contain more files.
    Partial,
}

impl Target<'_> {
    /// Returns the package with the files from ConfigMaps, or `None` if some of its hooks may be unknown.
    pub fn package(&self) -> Option<Package> {
        if self.completeness == Completeness::Partial {
            return None;
        }
        match &self.observed.state {
            Some(state) => overlay::overlay(self.base?, &state.inputs.overlay).ok(),
            None if self.settings.hooks.is_empty() => self.base.cloned(),
            None => None,
        }
    }

    /// Returns the Service with this name in the Pod's namespace.
    pub(crate) fn service(&self, name: &str) -> Option<&Service> {
        self.objects.services.iter().find(|service| {
            let namespace = service.metadata.namespace.as_deref();
            service.metadata.name.as_deref() == Some(name)
                && namespace.is_none_or(|namespace| namespace == self.namespace)
        })
    }

    /// Returns whether the container runs to completion.
    pub(crate) fn is_task(&self) -> bool {
        self.settings.once
            || self
                .observed
                .pod
                .as_ref()
                .is_some_and(|pod| pod.container.is_task)
    }

    /// Returns whether the kubelet's readiness probe tests the program instead of kubesup's port.
    pub(crate) fn readiness_tests_program(&self) -> bool {
        let pod = self.observed.pod.as_ref();
        let probe = pod.and_then(|pod| pod.container.probes.readiness);
        probe.is_some_and(|probe| probe.tests_program(self.settings.listen_http))
    }
}
