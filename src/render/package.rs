//! Defines [`Package`] and merges its configuration layers.
//!
//! A package combines `default.toml`, `hooks/*`, `config/**` and Habitat metafiles. These come from a directory, from
//! ConfigMaps and from the command after `--`.

pub mod binds;
pub mod display;
pub mod document;
pub mod environment;
pub mod error;
pub(crate) mod exports;
pub mod habitat;
pub mod ident;
pub mod layers;
pub(crate) mod links;
mod local_layers;
pub mod location;
pub mod overlay;
pub mod problems;
pub mod redaction;
pub mod service_files;
pub mod shebang;
pub(crate) mod value_path;
pub mod values;
pub mod variables;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::Arc;

pub use environment::Environment;
pub use kubesup_settings::Hook;
pub use local_layers::{BasePackage, LocalLayers, UserToml};
use location::Location;

/// The hook templates, config file templates and default configuration of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Package {
    /// The metadata exposed as `pkg` in templates and in `/services`.
    pub metadata: PackageMetadata,
    /// The content and origin of `default.toml`.
    pub default_toml: Option<Source>,
    /// The TOML or JSON layers from environment variables, in order of increasing precedence.
    pub variables: Vec<(Source, kubesup_state::Sensitivity)>,
    /// The container's environment, for `kube.env`.
    pub container_env: Arc<BTreeMap<String, String>>,
    /// The content of `user.toml`, which overrides the environment variable layers.
    pub user_toml: Option<Source>,
    /// Hook templates.
    pub hooks: BTreeMap<Hook, Source>,
    /// The template of the `install` hook, which runs once for each package before the first start.
    pub install: Option<Source>,
    /// Templates of the files for the `install` hook, by path relative to `config_install/`.
    pub config_install: BTreeMap<String, Source>,
    /// Config file templates, by path relative to `config/`.
    pub config: BTreeMap<String, Source>,
    /// The command after `--`, which runs if the package has no `run` hook.
    pub command: Option<CommandLine>,
}

impl Package {
    /// Returns the `run` hook if the package has one, or otherwise the command after `--`.
    pub fn run(&self) -> Option<Run<'_>> {
        match (self.hooks.get(&Hook::Run), &self.command) {
            (Some(hook), _) => Some(Run::Hook(hook)),
            (None, Some(command)) => Some(Run::Command(command)),
            (None, None) => None,
        }
    }
}

/// The definition of the main process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Run<'a> {
    /// The template of the `run` hook, which kubesup renders and then executes.
    Hook(&'a Source),
    /// A command that kubesup executes directly, without a shell or rendering.
    Command(&'a CommandLine),
}

/// A command that is executed directly, so that an image without `/bin/sh` works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandLine {
    /// The program, as a path or as a name to look up in `PATH`.
    pub program: OsString,
    /// The arguments, excluding the program name.
    pub args: Vec<OsString>,
}

/// The content of a file or variable, with its origin for use in messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The file, the variable or the key that has the content.
    pub origin: Location,
    /// The content.
    pub text: String,
}

/// A named dependency on another service, declared by the package.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bind {
    /// The bind's name.
    pub name: String,
    /// The exports that the bound service must provide.
    pub exports: Vec<String>,
}

/// The package metadata, exposed as `pkg` in templates.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PackageMetadata {
    /// Whether this is an installed Habitat package, identified by an `IDENT` file.
    pub installed: bool,
    /// Whether the directory is the source of a Habitat package, identified by a `plan.sh` or `plan.ps1` file.
    pub is_habitat_plan: bool,
    /// The origin in `origin/name/version/release`, or `kubesup` if this is not a Habitat package.
    pub origin: String,
    /// The name of the installed package. Defaults to the service name.
    pub name: String,
    /// The version of the installed package. Defaults to `app.kubernetes.io/version`, then to `0.0.0`.
    pub version: String,
    /// The 14-digit Habitat release, or all zeros if this is not a Habitat package.
    pub release: String,
    /// The package directory, or an empty string if the package has no directory.
    pub path: String,
    /// The direct and transitive runtime dependencies, in the order of `TDEPS`.
    pub deps: Vec<ident::Ident>,
    /// The environment variables for hooks.
    pub env: BTreeMap<String, String>,
    /// The exposed ports, as strings.
    pub exposes: Vec<String>,
    /// The configuration path of each export, by export name.
    pub exports: BTreeMap<String, String>,
    /// The required binds.
    pub binds: Vec<Bind>,
    /// The optional binds.
    pub binds_optional: Vec<Bind>,
    /// The user that hooks run as.
    pub svc_user: String,
    /// The group that hooks run as.
    pub svc_group: String,
    /// The shutdown signal of the package, without the `SIG` prefix.
    pub shutdown_signal: Option<String>,
    /// The shutdown timeout in seconds.
    pub shutdown_timeout: Option<u64>,
}

impl PackageMetadata {
    /// Returns `origin/name/version/release`.
    pub fn ident(&self) -> String {
        self.ident_parts().to_string()
    }

    /// Returns the four parts of the identifier.
    pub fn ident_parts(&self) -> ident::Ident {
        ident::Ident {
            origin: self.origin.clone(),
            name: self.name.clone(),
            version: self.version.clone(),
            release: self.release.clone(),
        }
    }
}
