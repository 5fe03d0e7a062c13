//! Defines the errors of watches, and the problems and warnings about the objects of the cluster state.

use std::fmt;

use crate::pod::ContainerError;
use crate::{MAX_KEYS, WatchKey};

/// The reason why a watch does not deliver the current state.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct WatchError {
    /// The kind of the failure.
    pub kind: WatchErrorKind,
    /// One printable line with the operation, the object, the cause and the fix. Only for output.
    pub message: String,
}

/// The kind of a [`WatchError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchErrorKind {
    /// A permission is missing (403).
    Forbidden,
    /// The connection to the API server was refused or has no route.
    ServerDown,
    /// A manifest cannot be loaded in local mode.
    Manifests,
    /// Any other failure, such as a timeout, an error response or an object that cannot be decoded.
    Other,
}

impl WatchError {
    /// Creates an error of the kind [`WatchErrorKind::Other`].
    pub fn other(message: impl Into<String>) -> WatchError {
        WatchError {
            kind: WatchErrorKind::Other,
            message: message.into(),
        }
    }
}

/// An object that is missing, invalid or not read yet.
///
/// `object` is a name such as `ConfigMap shop/demo-config`. `pod` and `service` are names such as `shop/demo-0`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the enum's comment documents the fields")]
pub enum Problem {
    /// The watch of one object has not delivered it.
    NotRead {
        object: String,
        watch_error: Option<WatchError>,
    },
    /// The watch of several objects has not delivered its first list.
    NotListed {
        objects: String,
        watch_error: Option<WatchError>,
    },
    /// A watch that a bind needs has not delivered its first list.
    BindNotRead { bind: String, watch: WatchKey },
    /// A bind names the address of a headless Service.
    HeadlessService { bind: String, service: String },
    /// The Service whose address a bind uses was deleted.
    ServiceDeleted { bind: String, service: String },
    /// This Pod does not exist, or has another UID.
    PodMissing { pod: String },
    /// This Pod has no IP address.
    NoAddress { pod: String },
    /// The container that runs kubesup cannot be identified.
    UnknownContainer { pod: String, error: ContainerError },
    /// A setting of this Pod is invalid.
    InvalidSetting(kubesup_settings::Problem),
    /// A Pod that has never been ready has an annotation that sets no setting. Contains the warning about it.
    IgnoredAnnotation(String),
    /// The peer Service has no EndpointSlices.
    NoEndpointSlices { service: String },
    /// A required ConfigMap or Secret does not exist. `setting` refers to it as `name`.
    ObjectMissing {
        object: String,
        name: String,
        setting: &'static str,
    },
    /// A ConfigMap or Secret has more than [`MAX_KEYS`] keys.
    TooManyKeys { object: String },
}

impl Problem {
    /// Returns the error of the watch that cannot read the object.
    pub fn watch_error(&self) -> Option<&WatchError> {
        match self {
            Problem::NotRead { watch_error, .. } | Problem::NotListed { watch_error, .. } => {
                watch_error.as_ref()
            }
            _ => None,
        }
    }

    /// Returns the start of the message, which does not change with the watch's error.
    pub fn summary(&self) -> String {
        match self {
            Problem::NotRead { object, .. } => format!("{object} has not been read yet"),
            Problem::NotListed { objects, .. } => format!("{objects} have not been read yet"),
            Problem::BindNotRead { bind, watch } => {
                format!("bind {bind}: {watch} has not been read yet")
            }
            Problem::HeadlessService { bind, service } => {
                format!(
                    "cannot bind the address of Service {service} as {bind}: the Service is headless"
                )
            }
            Problem::ServiceDeleted { bind, service } => {
                format!("bind {bind} keeps its last address, because Service {service} was deleted")
            }
            Problem::PodMissing { pod } => {
                format!("Pod {pod} does not exist or was replaced by a Pod with the same name")
            }
            Problem::NoAddress { pod } => format!("Pod {pod} has no IP yet"),
            Problem::UnknownContainer { pod, error } => format!("Pod {pod}: {error}"),
            Problem::InvalidSetting(problem) => problem.marked(),
            Problem::IgnoredAnnotation(warning) => warning.clone(),
            Problem::NoEndpointSlices { service } => {
                format!(
                    "Service {service} has no EndpointSlices: the Service does not exist or has no selector"
                )
            }
            Problem::ObjectMissing { object, .. } => format!("{object} does not exist"),
            Problem::TooManyKeys { object } => format!("{object} has more than {MAX_KEYS} keys"),
        }
    }
}

/// Formats the summary, followed by the watch's error or the fix.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(error) = self.watch_error()
            && error.kind == WatchErrorKind::Forbidden
        {
            // The error already names the object.
            return write!(f, "{error}");
        }
        f.write_str(&self.summary())?;
        if let Some(error) = self.watch_error() {
            return write!(f, ": {error}");
        }
        match self {
            Problem::HeadlessService { .. } => f.write_str(
                "; remove :address from the bind, or bind a Service that has a cluster IP",
            ),
            Problem::IgnoredAnnotation(_) => {
                f.write_str(" (correct or remove the annotation in the Pod template)")
            }
            Problem::ServiceDeleted { .. } => f.write_str("; create it again"),
            Problem::PodMissing { .. } => f.write_str("; check the namespace"),
            Problem::NoEndpointSlices { .. } => f.write_str(
                "; create it, or specify another Service with the annotation kubesup.dev/service",
            ),
            Problem::ObjectMissing { name, setting, .. } => write!(
                f,
                "; create it, or write \"{name}?\" in the annotation kubesup.dev/{setting} to make it optional"
            ),
            Problem::TooManyKeys { .. } => {
                f.write_str("; remove keys, or combine them into a document")
            }
            _ => Ok(()),
        }
    }
}

/// A part of an object that kubesup ignores or cannot honor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The kind of that part.
    pub kind: WarningKind,
    /// One line that names the object, the cause and the fix. Only for output.
    pub message: String,
}

/// The kind of a [`Warning`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WarningKind {
    /// An annotation of this Pod sets no setting.
    Annotation,
    /// An EndpointSlice or a Service has an invalid value, or a key is not a valid variable name.
    InvalidValue,
    /// A service file conflicts with another file.
    ServiceFile,
    /// The node cannot provide a protection that the Pod asks for.
    Protection,
}

impl WarningKind {
    /// Returns a warning of this kind for each message.
    pub(crate) fn warnings(
        self,
        messages: impl IntoIterator<Item = String>,
    ) -> impl Iterator<Item = Warning> {
        messages.into_iter().map(move |message| Warning {
            kind: self,
            message,
        })
    }
}
