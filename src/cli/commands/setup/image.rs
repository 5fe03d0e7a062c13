//! Reads the configuration of an image with a tool on the user's machine, which has the credentials and the local images.

use std::collections::BTreeMap;
use std::io;
use std::process::Stdio;
use std::time::Duration;

use kubesup_settings::truncate;
use serde::Deserialize;
use serde_json::Value;
use tokio::process::Command;

use crate::commands::failure::print_error;

/// The time that a tool has to print the configuration, which takes at most a few requests to a registry.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The time that a tool has to pull an image. It suffices for 1 GB at 15 Mbit/s.
const PULL_TIMEOUT: Duration = Duration::from_mins(10);

/// The `config` object of the OCI image specification. Tools omit an unset field, or print it as empty or `null`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Config {
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    pub working_dir: Option<String>,
    user: Option<String>,
    stop_signal: Option<String>,
    exposed_ports: Option<BTreeMap<String, Value>>,
    volumes: Option<BTreeMap<String, Value>>,
}

impl Config {
    /// Returns the words of the entrypoint.
    pub fn entrypoint(&self) -> &[String] {
        match self.entrypoint.as_deref() {
            // A Dockerfile can clear the entrypoint of its base image in this way.
            Some([word]) if word.is_empty() => &[],
            words => words.unwrap_or_default(),
        }
    }

    /// Returns `USER[:GROUP]`, as names or IDs.
    pub fn user(&self) -> &str {
        match self.user.as_deref() {
            None | Some("") => "root",
            Some(user) => user,
        }
    }

    pub fn stop_signal(&self) -> Option<&str> {
        self.stop_signal.as_deref().filter(|name| !name.is_empty())
    }

    /// Returns the declared ports, such as `80/tcp`.
    pub fn ports(&self) -> Vec<&str> {
        keys(self.exposed_ports.as_ref())
    }

    /// Returns the paths of the declared volumes.
    pub fn volumes(&self) -> Vec<&str> {
        keys(self.volumes.as_ref())
    }
}

fn keys(set: Option<&BTreeMap<String, Value>>) -> Vec<&str> {
    let keys = set.into_iter().flat_map(BTreeMap::keys);
    keys.map(String::as_str).collect()
}

/// An image that a tool has read.
pub struct Image {
    pub tool: &'static str,
    pub config: Config,
}

/// The reason why one tool did not provide the configuration.
#[derive(Debug, thiserror::Error)]
enum ToolError {
    #[error("not in PATH")]
    Missing,
    #[error("{0}")]
    Spawn(io::Error),
    #[error("timed out after {0:?}")]
    Timeout(Duration),
    /// The last line of the tool's error output.
    #[error("{0}")]
    Failed(String),
    /// Docker's containerd image store prints this for an index whose image it has not downloaded.
    #[error("the local image has no configuration")]
    Empty,
    #[error("unexpected output: {0}")]
    Output(#[from] serde_json::Error),
}

/// The last error of each tool.
#[derive(Debug, thiserror::Error)]
#[error("cannot read image {reference} ({})", describe(.errors))]
pub struct ReadError {
    reference: String,
    errors: BTreeMap<&'static str, ToolError>,
}

fn describe(errors: &BTreeMap<&str, ToolError>) -> String {
    let lines = errors
        .iter()
        .map(|(tool, error)| format!("{tool}: {error}"));
    lines.collect::<Vec<_>>().join("; ")
}

/// Whether [`read`] may download the image's layers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pull {
    /// Pull the image if no tool can read it otherwise.
    IfNeeded,
    /// Only inspect the image.
    Never,
}

/// Reads the image from local storage, or otherwise from its registry.
pub async fn read(reference: &str, pull: Pull) -> Result<Image, ReadError> {
    let qualified = qualify(reference);
    let url = format!("docker://{qualified}");
    let local = ["image", "inspect", reference];
    let mut errors = BTreeMap::new();
    for (tool, arguments) in [
        ("docker", &local[..]),
        ("podman", &local),
        // On macOS, skopeo would look for a macOS image.
        (
            "skopeo",
            &["--override-os=linux", "inspect", "--config", &url],
        ),
        ("crane", &["config", reference]),
    ] {
        match inspect(tool, arguments).await {
            Ok(image) => return Ok(image),
            Err(error) => errors.insert(tool, error),
        };
    }
    for tool in ["docker", "podman"] {
        let lacks_image = matches!(
            errors.get(tool),
            Some(ToolError::Failed(_) | ToolError::Empty)
        );
        if pull == Pull::Never || !lacks_image {
            continue;
        }
        print_error(&format!("running {tool} pull {qualified}"));
        let pulled = async {
            run(tool, &["pull", "--quiet", &qualified], PULL_TIMEOUT).await?;
            inspect(tool, &["image", "inspect", &qualified]).await
        };
        match pulled.await {
            Ok(image) => return Ok(image),
            Err(error) => errors.insert(tool, error),
        };
    }
    let reference = reference.to_owned();
    Err(ReadError { reference, errors })
}

/// Returns the reference as containerd interprets it. podman has no default registry, and skopeo rejects a tag next to
/// a digest.
fn qualify(reference: &str) -> String {
    let registry = match reference.split_once('/') {
        Some((host, _)) if host == "localhost" || host.contains(['.', ':']) => "",
        _ => "docker.io/",
    };
    if let Some((tagged, digest)) = reference.split_once('@')
        && let Some((name, tag)) = tagged.rsplit_once(':')
        && !tag.contains('/')
    {
        return format!("{registry}{name}@{digest}");
    }
    format!("{registry}{reference}")
}

async fn inspect(tool: &'static str, arguments: &[&str]) -> Result<Image, ToolError> {
    let output: Value = serde_json::from_slice(&run(tool, arguments, INSPECT_TIMEOUT).await?)?;
    // docker and podman print a list of images. The other tools print the OCI document.
    let config = match output.pointer("/0/Config") {
        // Its missing user would otherwise mean root.
        Some(config) if is_unset(config) => return Err(ToolError::Empty),
        config => config.or(output.get("config")),
    };
    let config = Config::deserialize(config.unwrap_or(&Value::Null))?;
    Ok(Image { tool, config })
}

/// Returns whether a value has only Go's zero values.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_unset),
    }
}

/// Runs a tool, and returns its standard output.
async fn run(tool: &str, arguments: &[&str], timeout: Duration) -> Result<Vec<u8>, ToolError> {
    let mut command = Command::new(tool);
    command
        .args(arguments)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    match tokio::time::timeout(timeout, command.output()).await {
        Err(_) => Err(ToolError::Timeout(timeout)),
        Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => Err(ToolError::Missing),
        Ok(Err(error)) => Err(ToolError::Spawn(error)),
        Ok(Ok(output)) if output.status.success() => Ok(output.stdout),
        Ok(Ok(output)) => {
            let errors = String::from_utf8_lossy(&output.stderr);
            let last = errors.trim().lines().next_back().map(truncate::line);
            Err(ToolError::Failed(
                last.unwrap_or_else(|| output.status.to_string()),
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::qualify;

    #[test]
    fn qualifies_short_name_and_prefers_digest() {
        for (reference, expected) in [
            ("nginx:1.28", "docker.io/nginx:1.28"),
            ("team/app:1@sha256:ab", "docker.io/team/app@sha256:ab"),
            ("localhost/app", "localhost/app"),
            ("host:5000/app@sha256:ab", "host:5000/app@sha256:ab"),
            ("example.test/app:1", "example.test/app:1"),
        ] {
            assert_eq!(qualify(reference), expected);
        }
    }
}
