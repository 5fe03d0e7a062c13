//! Defines the values that describe a workload, with the syntax that recipes and the flags of `kubesup init` share.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use kubesup_settings::quantity;
use serde::de::{self, Deserializer, Visitor};
use serde::{Deserialize, Serialize};

/// The port of kubesup's HTTP API in a project.
const SUPERVISOR_PORT: u16 = 9631;

/// The kind of a workload. It serializes as the `kind` of a manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Kind {
    /// Interchangeable Pods.
    Deployment,
    /// Pods that keep their names and their volumes.
    StatefulSet,
    /// One Pod on each node.
    DaemonSet,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Kind; 3] = [Kind::Deployment, Kind::StatefulSet, Kind::DaemonSet];

    /// Returns the name for kubectl and for the manifest's file, such as `statefulset`.
    pub fn resource(self) -> &'static str {
        match self {
            Kind::Deployment => "deployment",
            Kind::StatefulSet => "statefulset",
            Kind::DaemonSet => "daemonset",
        }
    }
}

impl FromStr for Kind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Kind, Self::Err> {
        let mut kinds = Kind::ALL.into_iter();
        kinds
            .find(|kind| kind.resource().eq_ignore_ascii_case(text))
            .ok_or("expected deployment, statefulset or daemonset")
    }
}

/// The Pod's `runAsUser` and `runAsGroup`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Ids {
    /// The user ID.
    pub uid: i32,
    /// The group ID.
    pub gid: Option<i32>,
}

impl FromStr for Ids {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Ids, Self::Err> {
        let ids: Vec<_> = text.split(':').map(|id| id.parse().ok()).collect();
        match ids[..] {
            [Some(uid @ 0..)] => Ok(Ids { uid, gid: None }),
            [Some(uid @ 0..), gid @ Some(0..)] => Ok(Ids { uid, gid }),
            _ => Err(
                "expected numeric IDs such as 999 or 999:999, because Kubernetes accepts no names",
            ),
        }
    }
}

/// A port of the program and of its Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Port {
    /// The port number.
    pub number: u16,
    /// The protocol.
    pub protocol: Protocol,
}

impl FromStr for Port {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Port, Self::Err> {
        let (number, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let protocol = match protocol.to_ascii_lowercase().as_str() {
            "tcp" => Protocol::Tcp,
            "udp" => Protocol::Udp,
            _ => return Err("expected the protocol tcp or udp, as in 53/udp"),
        };
        match number.parse() {
            Ok(0) | Err(_) => Err("expected a number from 1 to 65535, such as 8080 or 53/udp"),
            Ok(SUPERVISOR_PORT) => Err("kubesup uses this port; give the program another port"),
            Ok(number) => Ok(Port { number, protocol }),
        }
    }
}

impl Port {
    /// Returns the port that a health check uses: the first TCP port, or otherwise the first port.
    pub fn main(ports: &[Port]) -> Option<Port> {
        let tcp = ports.iter().find(|port| port.protocol == Protocol::Tcp);
        tcp.or(ports.first()).copied()
    }
}

/// The protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// TCP, the default.
    Tcp,
    /// UDP.
    Udp,
}

impl Protocol {
    /// Returns `tcp` or `udp`.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Tcp => "tcp",
            Protocol::Udp => "udp",
        }
    }
}

/// The decision about the data in a container's volumes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Storage {
    /// The data is disposable.
    None,
    /// Each volume gets a claim of this size.
    Size(String),
}

impl FromStr for Storage {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Storage, Self::Err> {
        if text == "none" {
            return Ok(Storage::None);
        }
        // A smaller value is a missing unit, or m for M.
        match quantity::to_integer(text, 1) {
            Some(1_000_000..) if quantity::is_quantity(text) => Ok(Storage::Size(text.to_owned())),
            _ => Err("expected a size of at least 1M, such as 10Gi, or none"),
        }
    }
}

/// A directory of the container that holds data, without a trailing slash.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Volume(String);

impl Volume {
    /// Returns the absolute path.
    pub fn path(&self) -> &str {
        &self.0
    }
}

impl FromStr for Volume {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Volume, Self::Err> {
        let names: Vec<_> = text.split('/').filter(|it| !it.is_empty()).collect();
        if !text.starts_with('/')
            || text.contains(char::is_control)
            || names.first().is_none_or(|first| *first == "kubesup")
            || names.iter().any(|name| [".", ".."].contains(name))
        {
            return Err(
                "expected the absolute path of a directory outside /kubesup, such as /data",
            );
        }
        Ok(Volume(format!("/{}", names.join("/"))))
    }
}

/// Parses a scalar while the YAML parser is still at it, so that an error has its key and its line.
struct Scalar<T>(PhantomData<T>);

impl<T: FromStr<Err = &'static str>> Visitor<'_> for Scalar<T> {
    type Value = T;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a single value")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        text.parse()
            .map_err(|reason| E::custom(format!("invalid value {text:?}: {reason}")))
    }
}

macro_rules! deserialize_from_str {
    ($($type:ty),*) => {$(
        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_str(Scalar(PhantomData))
            }
        }
    )*};
}

deserialize_from_str!(Kind, Ids, Port, Storage, Volume);
