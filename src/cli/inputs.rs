//! Turns the flags and the environment into settings, a Pod and a package, for `kubesup run` and the other commands.

mod arguments;
mod layers;
mod package_source;
mod pkg_ident;
mod pod;

use std::collections::BTreeMap;
use std::ffi::OsString;

pub use arguments::Arguments;
use kubesup_manifests::Piped;
use kubesup_os::log;
use kubesup_settings::keys::TOKEN_VARIABLE;
pub(crate) use layers::settings_file;
pub use layers::{layers, package_directory, settings_path};
pub use package_source::PackageSource;
pub(crate) use pkg_ident::latest_release;
pub use pod::{in_cluster, load_options, local_environment, local_identity};

use crate::StartError;

/// The environment in which the process started.
#[derive(Debug, Clone, Default)]
pub struct ProcessEnv {
    /// The environment variables that are valid UTF-8, excluding the gateway token.
    pub environment: BTreeMap<String, String>,
    /// The gateway token, which may contain any bytes.
    pub token: Option<OsString>,
    /// The hostname.
    pub hostname: String,
    /// Manifests that were already read from stdin, a pipe or kustomize.
    pub piped: Piped,
}

impl ProcessEnv {
    /// Reads the environment of this process.
    pub fn read() -> ProcessEnv {
        let environment = std::env::vars_os()
            .filter(|(name, _)| name != TOKEN_VARIABLE)
            .filter_map(|(name, value)| {
                Some((name.into_string().ok()?, value.into_string().ok()?))
            });
        ProcessEnv {
            token: std::env::var_os(TOKEN_VARIABLE).filter(|token| !token.is_empty()),
            environment: environment.collect(),
            hostname: rustix::system::uname()
                .nodename()
                .to_string_lossy()
                .into_owned(),
            piped: Piped::default(),
        }
    }

    /// Starts the log with the filter in `KUBESUP_LOG`. An invalid filter is a usage error.
    pub fn start_log(&self, mode: log::WriteMode) -> Result<(), StartError> {
        let variable = self.environment.get("KUBESUP_LOG");
        let filter = log::filter(variable.map(String::as_str));
        log::start(
            filter.map_err(|problem| StartError::Usage(vec![problem]))?,
            mode,
        );
        Ok(())
    }
}
