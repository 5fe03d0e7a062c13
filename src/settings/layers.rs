//! Defines settings layers: unparsed values together with their origin.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::Key;
use crate::private::Audience;

/// Where a value came from, for messages.
#[derive(Debug, Clone, PartialEq, Eq, Default, derive_more::Display)]
pub enum Origin {
    /// The defaults from the settings table.
    #[display("built-in defaults")]
    Defaults,
    /// Defaults from the installed Habitat package in this directory.
    #[display("Habitat package {}", _0.display())]
    Package(PathBuf),
    /// Defaults for local mode.
    #[display("local mode")]
    LocalMode,
    /// The settings file given with `--config`.
    #[display("settings file {}", _0.display())]
    File(PathBuf),
    /// This Pod, as `namespace/name`.
    #[display("Pod {_0}")]
    Pod(String),
    /// An environment variable that Habitat's supervisor also reads.
    #[display("environment")]
    HabitatEnvironment,
    /// A `KUBESUP_` variable.
    #[display("environment")]
    Environment,
    /// A flag.
    #[default]
    #[display("flag")]
    Flag,
}

/// The values that one origin sets. The default is an empty layer of flags.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Layer {
    /// The origin of the values.
    pub origin: Origin,
    /// The values by key.
    pub values: BTreeMap<Key, Value>,
    /// The volumes by name, if this is a Pod's layer. The `files` setting can refer to them.
    pub volumes: BTreeMap<String, VolumeSource>,
}

/// The source of a Pod's volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VolumeSource {
    /// A ConfigMap.
    ConfigMap {
        /// The name of the ConfigMap.
        name: String,
        /// Whether the ConfigMap may be missing.
        optional: bool,
    },
    /// Any other source, including a projected volume.
    Other,
}

/// An unparsed value and its location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    /// The unparsed value.
    pub text: String,
    /// The 1-based line number, if the value comes from a file.
    pub line: Option<usize>,
    /// The part of a Pod that sets the value.
    pub field: Option<PodField>,
}

/// The part of a Pod that sets a value.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum PodField {
    /// The annotation with this name.
    #[display("annotation {_0}")]
    Annotation(String),
    /// The label with this name.
    #[display("label {_0}")]
    Label(&'static str),
    /// `spec.subdomain`.
    #[display("spec.subdomain")]
    Subdomain,
    /// Another field from which kubesup derives the value, such as `metadata.name`.
    #[display("{_0}")]
    Derived(&'static str),
    /// A flag or variable in the manifest of the container with this name.
    #[display("container {_0}")]
    Container(String),
}

impl Layer {
    /// Creates an empty layer.
    pub fn new(origin: Origin) -> Self {
        Layer {
            origin,
            ..Layer::default()
        }
    }

    /// Sets a value without a location.
    #[must_use]
    pub fn with(mut self, key: Key, text: impl Into<String>) -> Self {
        self.values.insert(
            key,
            Value {
                text: text.into(),
                line: None,
                field: None,
            },
        );
        self
    }

    /// Marks all values as coming from a container's manifest.
    #[must_use]
    pub fn in_container(mut self, name: &str) -> Self {
        for value in self.values.values_mut() {
            value.field = Some(PodField::Container(name.to_owned()));
        }
        self
    }

    /// Sets a value that comes from a field of this Pod.
    #[must_use]
    pub fn with_field(mut self, key: Key, text: impl Into<String>, field: PodField) -> Self {
        self.values.insert(
            key,
            Value {
                text: text.into(),
                line: None,
                field: Some(field),
            },
        );
        self
    }
}

/// The layers around the Pod's layer. In order of increasing precedence: defaults, installed package, local mode,
/// settings file, Pod, environment, flags.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Layers {
    /// Defaults, installed package, local mode and the settings file.
    pub below_pod: Vec<Layer>,
    /// Environment and flags.
    pub above_pod: Vec<Layer>,
}

impl Layers {
    /// Returns the value of `key` that takes precedence, and its origin.
    pub fn find<'a>(&'a self, pod: &'a Layer, key: Key) -> Option<(&'a Origin, &'a Value)> {
        let layers = self.below_pod.iter().chain([pod]).chain(&self.above_pod);
        layers
            .rev()
            .find_map(|layer| Some((&layer.origin, layer.values.get(&key)?)))
    }
}

/// An error in the value of a setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", Audience::Trusted.view(&self.marked()))]
pub struct Problem {
    /// The kind of the error.
    pub kind: ProblemKind,
    /// The location, such as `flag --group`, `settings file x.yaml, line 3` or `Pod shop/demo-0, annotation
    /// kubesup.dev/group`.
    pub place: String,
    /// The error message, including the expected values. Text that can quote the value is marked as private.
    pub reason: String,
}

impl Problem {
    /// Returns the message with the marks of its private text, for output that the public can read.
    pub fn marked(&self) -> String {
        format!("{}: {}", self.place, self.reason)
    }
}

/// The kind of a [`Problem`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProblemKind {
    /// The value of this setting is invalid.
    InvalidValue(Key),
    /// A setting requires a Service, but the Pod has none.
    ServiceRequired,
    /// The settings file is unreadable or malformed.
    SettingsFile,
}
