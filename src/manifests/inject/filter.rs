//! Injects kubesup into the labeled workloads of a stream of manifests, and preserves the text of other documents.

use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::Value;

use super::template::{self, INIT_CONTAINER};
use super::{LABEL, NotInjected, injected_container, mounts};
use crate::deserialize::{self, FieldError, text};
use crate::files::Files;
use crate::yaml::{self, SyntaxError};
use crate::{LoadError, ManifestError, load};

/// The result of [`filter`].
#[derive(Debug, Default)]
pub struct Filtered {
    /// The YAML documents, each of which starts with `---`.
    pub text: String,
    /// The labeled workloads before the injection. They determine the permissions.
    pub workloads: Vec<Value>,
    /// All objects without a Pod template.
    pub others: Vec<Value>,
    /// The warnings about the workloads.
    pub warnings: Vec<Warning>,
}

/// A part of the input that will not work as its label suggests.
#[derive(Debug, thiserror::Error)]
pub enum Warning {
    /// This object runs to completion. A chart's Jobs often inherit the label of its server.
    #[error("{0} is unchanged, because it runs to completion")]
    Task(String),
    /// This object passes the label to other objects, as the custom resource of an operator does.
    #[error(
        "{0} is unchanged, because it has no Pod template with containers; an operator's Pods need the injection policy"
    )]
    NoTemplate(String),
    /// The program of this object may be unable to open its port.
    #[error(
        "{0}: with kubesup and without allowPrivilegeEscalation, a non-root program cannot use a file capability to \
         bind a port below 1024; set the Pod's sysctl net.ipv4.ip_unprivileged_port_start to 0, or with hostNetwork, \
         set allowPrivilegeEscalation to true"
    )]
    LowPort(String),
}

/// The reason why the manifests cannot be filtered.
#[derive(Debug, thiserror::Error)]
pub enum FilterError {
    /// The input is invalid.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The input has no objects.
    #[error("cannot inject kubesup: the input has no objects; check the command that produces it")]
    Empty,
    /// This labeled object cannot run kubesup.
    #[error("cannot inject kubesup into {0}: {1}")]
    NotInjected(String, NotInjected),
    /// This labeled object is a custom resource.
    #[error(
        "cannot inject kubesup into {0}: unsupported kind; use a Deployment, StatefulSet or DaemonSet, or install the \
         injection policy instead"
    )]
    UnsupportedKind(String),
}

/// Injects `image` into each labeled workload that does not have kubesup yet. Returns all errors together.
pub fn filter(files: &Files, image: &str) -> Result<Filtered, Vec<FilterError>> {
    let (contents, errors) = files.read();
    let mut filter = Filter {
        image,
        file: String::new(),
        result: Filtered::default(),
        errors: errors.into_iter().map(FilterError::Load).collect(),
        has_objects: false,
    };
    for file in contents {
        filter.file = file.name;
        match str::from_utf8(&file.bytes) {
            Ok(text) => filter.stream(text.trim_start_matches('\u{feff}')),
            Err(_) => filter.syntax_error(SyntaxError::Encoding, ""),
        }
    }
    let Filter {
        result,
        mut errors,
        has_objects,
        ..
    } = filter;
    if errors.is_empty() && !has_objects {
        errors.push(FilterError::Empty);
    }
    if result.workloads.is_empty() {
        for warning in &result.warnings {
            if let Warning::Task(name) = warning {
                errors.push(FilterError::NotInjected(
                    name.clone(),
                    NotInjected::RestartPolicy,
                ));
            }
        }
    }
    if errors.is_empty() {
        Ok(result)
    } else {
        Err(errors)
    }
}

struct Filter<'a> {
    image: &'a str,
    /// The name of the current file.
    file: String,
    result: Filtered,
    errors: Vec<FilterError>,
    has_objects: bool,
}

impl Filter<'_> {
    /// Splits the text as kubectl does, before each line that starts with three dashes.
    fn stream(&mut self, text: &str) {
        let (mut document, mut lines_before) = (String::new(), 0);
        for (index, line) in text.split_inclusive('\n').enumerate() {
            if line.starts_with("---") {
                self.document(&document, lines_before);
                (document, lines_before) = (String::new(), index);
            }
            document.push_str(line);
        }
        self.document(&document, lines_before);
    }

    fn document(&mut self, text: &str, lines_before: usize) {
        let originals = match yaml::read(text.as_bytes()) {
            Ok(values) => values,
            // A document without the label passes through, so kubesup does not need its exact value.
            Err(error) if error.is_tolerated_by_kubectl() && !text.contains(LABEL) => {
                self.has_objects = true;
                return self.print(text);
            }
            Err(error) => {
                // The padding gives the error its line number in the file.
                let padded = "\n".repeat(lines_before) + text;
                return self
                    .syntax_error(yaml::read(padded.as_bytes()).err().unwrap_or(error), text);
            }
        };
        let mut values = originals.clone();
        for value in &mut values {
            self.object(value);
        }
        // Concatenated JSON objects are not valid in a YAML stream.
        if values == originals && values.len() <= 1 {
            return self.print(text);
        }
        for value in &values {
            self.print(&yaml::write(value));
        }
    }

    fn print(&mut self, document: &str) {
        if document.is_empty() {
            return;
        }
        let output = &mut self.result.text;
        if !document.starts_with("---") {
            output.push_str("---\n");
        }
        output.push_str(document);
        if !document.ends_with('\n') {
            output.push('\n');
        }
    }

    fn syntax_error(&mut self, error: SyntaxError, text: &str) {
        self.errors.push(FilterError::Load(LoadError::Syntax {
            file: self.file.clone(),
            error,
            suggestion: load::template_suggestion(text.as_bytes()),
        }));
    }

    fn object(&mut self, object: &mut Value) {
        self.has_objects = true;
        let is_list = text(object, "kind").is_some_and(|kind| kind.ends_with("List"));
        if is_list && let Some(Value::Array(items)) = object.get_mut("items") {
            for item in items {
                self.object(item);
            }
        } else if let Err(error) = self.single_object(object) {
            self.errors.push(error);
        }
    }

    fn invalid(&self, object: &Value, error: FieldError) -> FilterError {
        FilterError::Load(LoadError::Invalid(ManifestError {
            file: self.file.clone(),
            object: load::name(object),
            error,
        }))
    }

    fn single_object(&mut self, object: &mut Value) -> Result<(), FilterError> {
        let (Some(kind), Some(name)) = (text(object, "kind"), load::name(object)) else {
            let error = FieldError::of("expected a Kubernetes object with a kind".to_owned());
            return Err(self.invalid(object, error));
        };
        let pointer = match kind {
            "Pod" => "",
            "CronJob" => "/spec/jobTemplate/spec/template",
            _ => "/spec/template",
        };
        let has_containers = |template: &&Value| template.pointer("/spec/containers").is_some();
        let Some(template) = object.pointer(pointer).filter(has_containers) else {
            if object.get("spec").is_some_and(has_nested_label) {
                self.result.warnings.push(Warning::NoTemplate(name));
            }
            self.result.others.push(object.clone());
            return Ok(());
        };
        if !is_labeled(template) {
            // Only the label of the Pod template has an effect.
            if is_labeled(object) && label(template).is_none() {
                return Err(FilterError::NotInjected(name, NotInjected::Unlabeled));
            }
            return Ok(());
        }
        if !matches!(
            text(object, "apiVersion"),
            Some("v1" | "apps/v1" | "batch/v1")
        ) {
            return Err(FilterError::UnsupportedKind(name));
        }
        let typed = deserialize::read(template, &mut Vec::new());
        let typed = typed.map_err(|error| self.invalid(object, error))?;
        match self.workload(object, pointer, &typed, &name) {
            Err(NotInjected::RestartPolicy) => self.result.warnings.push(Warning::Task(name)),
            Err(reason) => return Err(FilterError::NotInjected(name, reason)),
            Ok(()) => {}
        }
        Ok(())
    }

    /// Injects kubesup into the Pod template at `pointer`, of which `typed` is a copy.
    fn workload(
        &mut self,
        object: &mut Value,
        pointer: &str,
        typed: &PodTemplateSpec,
        name: &str,
    ) -> Result<(), NotInjected> {
        let mut pod = pod_of(object, typed);
        let was_injected = injected_container(&pod).is_some();
        let injection = super::inject(&mut pod)?;
        let (Some(spec), Some(container), false) =
            (&pod.spec, injected_container(&pod), was_injected)
        else {
            self.result.workloads.push(object.clone());
            return Ok(());
        };
        if let Some(name) = conflict(object, &pod) {
            return Err(NotInjected::Conflict(name.to_owned()));
        }
        if template::loses_low_port(spec, container) {
            self.result.warnings.push(Warning::LowPort(name.to_owned()));
        }
        self.result.workloads.push(object.clone());
        if let Some(template) = object.pointer_mut(pointer) {
            template::add_kubesup(template, spec, container, &injection, self.image);
        }
        Ok(())
    }
}

fn label(object: &Value) -> Option<&Value> {
    object.pointer("/metadata/labels")?.get(LABEL)
}

fn is_labeled(object: &Value) -> bool {
    label(object).is_some_and(|value| !value.is_null() && value != "false")
}

/// Returns whether the label is in a map named `labels` or `podLabels`. A selector has another name.
fn has_nested_label(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_nested_label),
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            let is_labels = name == "labels" || name == "podLabels";
            is_labels && value.get(LABEL).is_some_and(|it| it != "false") || has_nested_label(value)
        }),
        _ => false,
    }
}

/// Returns a Pod that the workload creates from its template.
fn pod_of(workload: &Value, template: &PodTemplateSpec) -> Pod {
    let text = |pointer| {
        workload
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    let mut metadata = template.metadata.clone().unwrap_or_default();
    if text("/kind") != "Pod" {
        metadata.owner_references = Some(vec![OwnerReference {
            api_version: text("/apiVersion"),
            kind: text("/kind"),
            name: text("/metadata/name"),
            controller: Some(true),
            ..OwnerReference::default()
        }]);
    }
    Pod {
        metadata,
        spec: template.spec.clone(),
        status: None,
    }
}

/// Returns the name of a claim template or a container that the injection needs.
fn conflict<'a>(workload: &'a Value, pod: &Pod) -> Option<&'a str> {
    let spec = pod.spec.as_ref()?;
    let mut containers = spec
        .containers
        .iter()
        .chain(spec.init_containers.iter().flatten());
    if containers.any(|container| container.name == INIT_CONTAINER) {
        return Some(INIT_CONTAINER);
    }
    let claims = workload.pointer("/spec/volumeClaimTemplates")?.as_array()?;
    let mut names = claims
        .iter()
        .filter_map(|claim| claim.pointer("/metadata/name")?.as_str());
    names.find(|name| mounts::is_reserved_name(name))
}
