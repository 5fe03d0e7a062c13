//! Assembles the components of `kubesup run` and spawns their tasks. If a task exits unexpectedly, kubesup shuts down.

mod arguments;
mod cluster_domain;
mod directory;
mod gateway;
mod pkg_ident;
pub(crate) mod source;
mod tasks;
mod termination_message;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

pub use arguments::Arguments;
use kubesup_manifests::Piped;
use kubesup_os::metrics::Metrics;
use kubesup_os::process::{Processes, Signals};
use kubesup_os::stdio;
use kubesup_render::package::problems::Problems;
use kubesup_service::{DrainMode, ElectionMode, ServiceParams};
use kubesup_settings::{
    Key, Layer, Layers, LogFormat, Origin, Problem, ProblemKind, Settings, load, private, resolve,
};
use kubesup_state::Store;
use kubesup_supervisor::cache_dir::Cache;
use kubesup_supervisor::package as package_at;
use kubesup_supervisor::{Dependencies, Handle};
use source::{PackageSource, StateSource, WatchStart};
use tasks::Tasks;
pub use termination_message::{variable_name, write as write_termination_message};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// Exit status for a failed render or check.
pub const EXIT_PROBLEMS: i32 = 1;
/// Exit status for invalid flags or settings (`EX_USAGE` in sysexits).
pub const EXIT_USAGE: i32 = 64;
/// Exit status for an unavailable resource, such as the HTTP port (`EX_UNAVAILABLE`).
pub const EXIT_UNAVAILABLE: i32 = 69;
/// Exit status after an internal task exits unexpectedly (`EX_SOFTWARE`).
pub const EXIT_INTERNAL: i32 = 70;
/// Exit status if the reader of stdout closed the pipe. A shell reports the same status after `SIGPIPE`.
pub const EXIT_CLOSED_PIPE: i32 = 141;

/// The environment in which the process started.
#[derive(Debug, Clone)]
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

/// Reads piped manifests. Call this function before `run` closes inherited file descriptors.
pub fn piped(arguments: &Arguments, directory: Option<&Path>) -> Result<Piped, StartError> {
    let arguments = directory::resolve_arguments(arguments.clone(), directory);
    Piped::read(&arguments.manifests).map_err(|error| StartError::Usage(vec![error.to_string()]))
}

/// An error that prevents startup. The message can contain [private] text.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// All errors in the flags or settings.
    #[error("{}", .0.join("\n"))]
    Usage(Vec<String>),
    /// All reasons why the command cannot complete.
    #[error("{}", .0.join("\n"))]
    Problems(Vec<String>),
    /// A required resource is unavailable.
    #[error("{0}")]
    Unavailable(String),
    /// The reader of stdout closed the pipe, as `head` does. kubesup prints no message.
    #[error("stdout is closed")]
    ClosedPipe,
}

impl StartError {
    /// The exit code.
    pub fn exit_code(&self) -> i32 {
        match self {
            StartError::Usage(_) => EXIT_USAGE,
            StartError::Problems(_) => EXIT_PROBLEMS,
            StartError::Unavailable(_) => EXIT_UNAVAILABLE,
            StartError::ClosedPipe => EXIT_CLOSED_PIPE,
        }
    }
}

/// Supervises the service until it exits, and returns kubesup's exit code.
///
/// Requires a current-thread runtime, because the thread that spawns processes must also reap them.
pub async fn run(
    arguments: Arguments,
    process_env: ProcessEnv,
    directory: Option<&Path>,
) -> Result<i32, StartError> {
    // Install signal handlers first, because PID 1 has no default action for `SIGTERM`.
    let mut signals = Signals::open().map_err(|error| {
        StartError::Unavailable(format!("cannot install signal handlers: {error}"))
    })?;
    let arguments = directory::resolve_arguments(arguments, directory);
    let source = StateSource::of(&arguments, &process_env)?;
    let variables = source.environment(&process_env.environment);
    let local = source.local_layer(&process_env.environment);
    let mut layers = layers(&arguments, &process_env, local, &variables)?;
    if source.is_pod() {
        // The detected domain overrides only the built-in default.
        layers.below_pod.splice(1..1, cluster_domain::layer());
    }
    directory::resolve_paths(&mut layers, directory);
    let settings = resolve(&layers, source.pod_layer(&layers).as_ref()).map_err(usage)?;
    if settings.injection.is_some() && !settings.tty {
        signals.forward_job_control();
    }
    let directory = directory::change_to_root(directory);

    let mut tasks = Tasks::new(CancellationToken::new());
    let address_in = |name| variables.get(name).and_then(|ip| ip.parse().ok());
    let injected_ip = address_in(source::POD_IP_VARIABLE);
    let pod_ip = injected_ip.or(address_in("POD_IP"));
    let store = Store::new(source.identity(), layers).with_address(injected_ip);
    let metrics = Metrics::new();
    let (supervisor, channels) = Handle::new(store.watches().clone(), metrics.clone());
    let http = listen(&settings)?;
    let address = http
        .as_ref()
        .and_then(|listener| listener.local_addr().ok());
    let gateway = gateway::GatewaySources {
        snapshots: supervisor.snapshots_rx.clone(),
        metrics,
        watches: gateway::watches(source.freshness(), source.identity()),
    };
    serve_control_socket(
        &settings.root,
        gateway.clone().local(),
        &supervisor,
        &mut tasks,
    );
    if let Some(listener) = http {
        let gateway = gateway.open(&process_env, &source, &settings)?;
        let shutdown = tasks.shutdown.clone();
        tasks.spawn("http", kubesup_http::serve(listener, gateway, shutdown));
        // Start serving before building the client, which may block on file reads.
        tokio::task::yield_now().await;
    }

    let mut environment = source.literal_environment();
    environment.retain(|(name, _)| name != kubesup_http::auth::TOKEN_VARIABLE);
    let package = PackageSource {
        directory: package_directory(&settings, &arguments),
        config_from: settings.config_from.clone(),
        command: arguments.command,
        environment: variables.clone(),
        ..PackageSource::default()
    };
    let mut input_paths = [source.paths(), package.directories()].concat();
    input_paths.extend(arguments.kubeconfig);
    let settings_file = settings_path(arguments.settings_file, &process_env);
    input_paths.extend(settings_file.map(|path| directory.clone().unwrap_or_default().join(path)));
    let is_cluster = source.is_cluster(&settings);
    let cache = if source.is_pod() {
        Cache::of(&settings.cache)
    } else {
        None
    };
    let watch_start = if settings.once {
        WatchStart::Deferred
    } else {
        WatchStart::Immediate
    };
    let mut base_rx = source
        .start(&mut tasks, package, supervisor, watch_start, &settings)
        .await?;
    let base = base_rx.borrow_and_update().clone();

    let service = kubesup_supervisor::run(
        channels,
        Dependencies {
            cache,
            pod_ip,
            params: ServiceParams {
                store,
                settings,
                base,
                variables,
                http: address,
                drains: if is_cluster {
                    DrainMode::Yes
                } else {
                    DrainMode::No
                },
                election_mode: if is_cluster {
                    ElectionMode::Group { nonce: nonce() }
                } else {
                    ElectionMode::Standalone
                },
            },
            base_rx,
            processes: Processes::new(),
            signals,
            environment,
            directory,
            input_paths,
            shutdown: tasks.shutdown.clone(),
        },
    );
    Ok(Box::pin(tasks.run_service(service)).await)
}

/// Returns a random value that identifies this kubesup process.
fn nonce() -> String {
    format!("{:016x}", fastrand::u64(..))
}

/// The maximum size of the settings file, in bytes.
///
/// A file with every setting and comments is about 10 KiB, but a pipe or device can be endless.
const MAX_SETTINGS_FILE_BYTES: u64 = 1024 * 1024;

/// Returns the path of the settings file from the flag or the environment.
fn settings_path(flag: Option<PathBuf>, process_env: &ProcessEnv) -> Option<PathBuf> {
    let variable = process_env.environment.get("KUBESUP_CONFIG");
    flag.or_else(|| variable.map(PathBuf::from))
}

/// Reads a settings file, and returns its values and errors.
pub(crate) fn settings_file(path: &Path) -> (Layer, Vec<Problem>) {
    load::file(path, settings_text(path))
}

fn settings_text(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    let file = std::fs::File::open(path)?;
    let read = file
        .take(MAX_SETTINGS_FILE_BYTES + 1)
        .read_to_string(&mut text)?;
    if u64::try_from(read).is_ok_and(|read| read > MAX_SETTINGS_FILE_BYTES) {
        let reason = format!("the file exceeds {MAX_SETTINGS_FILE_BYTES} bytes");
        return Err(io::Error::other(reason));
    }
    Ok(text)
}

/// Builds the settings layers. `local` holds the local mode defaults.
///
/// `environment` holds the process environment, merged over the container's variables from the manifests.
pub(crate) fn layers(
    arguments: &Arguments,
    process_env: &ProcessEnv,
    local: Option<Layer>,
    environment: &BTreeMap<String, String>,
) -> Result<Layers, StartError> {
    let mut problems = Vec::new();
    let mut below_pod = vec![load::defaults()];
    below_pod.extend(local);
    let file = settings_path(arguments.settings_file.clone(), process_env);
    if let Some((layer, errors)) = file.map(|path| settings_file(&path)) {
        below_pod.push(layer);
        problems.extend(errors);
    }
    let habitat = load::habitat_environment(environment);
    let (environment, unknown_variables) = load::environment(environment);
    let flags = with_package(arguments, &environment).unwrap_or_else(|problem| {
        problems.push(problem);
        arguments.flags.clone()
    });
    let mut layers = Layers {
        below_pod,
        above_pod: vec![habitat, environment, flags],
    };
    match resolve(&layers, None) {
        Ok(settings) => {
            if settings.log_format == LogFormat::Json {
                stdio::enable_json();
            }
            let package = package_directory(&settings, arguments).and_then(package_layer);
            // The package overrides only the built-in defaults.
            layers.below_pod.splice(1..1, package);
        }
        Err(errors) => problems.extend(errors),
    }
    // Log the warnings only after the log format is set.
    for warning in &arguments.warnings {
        warn!("{warning}");
    }
    for variable in unknown_variables {
        warn!("{variable}");
    }
    if problems.is_empty() {
        Ok(layers)
    } else {
        Err(usage(problems))
    }
}

/// Returns the flags layer, including the directory of a package given in `hab sup run` syntax.
fn with_package(arguments: &Arguments, environment: &Layer) -> Result<Layer, Problem> {
    let flags = arguments.flags.clone();
    let Some(package) = &arguments.package else {
        return Ok(flags);
    };
    let root = [&flags, environment]
        .into_iter()
        .find_map(|layer| layer.values.get(&Key::Root))
        .map(|root| Path::new(&root.text));
    match pkg_ident::locate(package, root) {
        Ok(directory) => Ok(flags.with(Key::Package, directory.display().to_string())),
        Err(reason) => Err(Problem {
            kind: ProblemKind::InvalidValue(Key::Package),
            place: format!("package {}", private::mark(package)),
            reason,
        }),
    }
}

pub(crate) fn usage(problems: Vec<Problem>) -> StartError {
    StartError::Usage(
        Problems::of(problems.into_iter().map(|problem| problem.marked())).into_lines(),
    )
}

fn listen(settings: &Settings) -> Result<Option<TcpListener>, StartError> {
    let Some(listen) = &settings.listen_http else {
        return Ok(None);
    };
    let listener = match kubesup_http::bind(listen) {
        Ok(listener) => listener,
        // The program would run without kubesup, and the kubelet does not probe this port.
        Err(error) if settings.injection.is_some() => {
            warn!(%error, "continuing without the HTTP API");
            return Ok(None);
        }
        Err(error) => return Err(StartError::Unavailable(error.to_string())),
    };
    if let Ok(address) = listener.local_addr() {
        info!(version = env!("CARGO_PKG_VERSION"), %address, "serving HTTP");
    }
    Ok(Some(listener))
}

/// Serves the control socket for commands such as `kubesup status`. Supervision continues if the socket cannot be
/// created.
fn serve_control_socket(
    root: &Path,
    gateway: kubesup_http::Gateway,
    supervisor: &Handle,
    tasks: &mut Tasks,
) {
    match kubesup_http::control_socket::bind(root) {
        Ok(socket) => {
            let shutdown = tasks.shutdown.clone();
            let serving = kubesup_http::serve_control_socket(
                socket,
                gateway,
                supervisor.control_tx.clone(),
                shutdown,
            );
            tasks.spawn("socket", serving);
        }
        Err(error) => warn!(
            root = %root.display(), %error,
            "cannot create the control socket, so commands such as kubesup status will not work; mount a \
             writable volume at the root directory or change --root"
        ),
    }
}

/// Returns the configured package directory, or otherwise a manifest directory that contains a package.
pub(crate) fn package_directory(settings: &Settings, arguments: &Arguments) -> Option<PathBuf> {
    let is_package = |path: &&PathBuf| {
        ["default.toml", "hooks", "config", "IDENT"]
            .iter()
            .any(|part| path.join(part).exists())
    };
    let directory = settings
        .package
        .clone()
        .or_else(|| settings.config_from.clone())
        .or_else(|| arguments.manifests.iter().find(is_package).cloned());
    // Templates expose the path as `pkg.path`, and hooks may run in another directory.
    directory.map(|directory| std::path::absolute(&directory).unwrap_or(directory))
}

/// Returns the defaults for an installed Habitat package: the root `/hab` and the package name.
fn package_layer(directory: PathBuf) -> Option<Layer> {
    let ident = package_at::installed(&directory)?;
    let origin = Origin::Package(directory);
    Some(layer(
        origin,
        &[(Key::Root, "/hab".to_owned()), (Key::Name, ident.name)],
    ))
}

/// Builds a layer from key-value pairs.
fn layer(origin: kubesup_settings::Origin, values: &[(kubesup_settings::Key, String)]) -> Layer {
    values
        .iter()
        .fold(Layer::new(origin), |layer, (key, value)| {
            layer.with(*key, value.clone())
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layers_are_ordered_by_precedence() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = |name: &str| directory.path().join(name).display().to_string();
        std::fs::write(path("IDENT"), "acme/web/1.0/20240101000000\n").expect("a file");
        std::fs::write(path("settings.yaml"), "group: file\n").expect("a file");
        let (package, file) = (
            directory.path().display().to_string(),
            path("settings.yaml"),
        );
        let arguments = Arguments {
            flags: Layer::new(Origin::Flag).with(Key::Package, package.clone()),
            settings_file: Some(PathBuf::from(&file)),
            ..Arguments::default()
        };
        let process_env = ProcessEnv {
            environment: BTreeMap::new(),
            token: None,
            hostname: String::new(),
            piped: Piped::default(),
        };
        let local = Some(Layer::new(Origin::LocalMode));
        let layers = layers(&arguments, &process_env, local, &BTreeMap::new());
        let layers = layers.expect("layers");
        let origins = |layers: &[Layer]| -> Vec<_> {
            layers.iter().map(|layer| layer.origin.clone()).collect()
        };
        assert_eq!(
            origins(&layers.below_pod),
            [
                Origin::Defaults,
                Origin::Package(directory.path().to_owned()),
                Origin::LocalMode,
                Origin::File(file.into()),
            ]
        );
        assert_eq!(
            origins(&layers.above_pod),
            [
                Origin::HabitatEnvironment,
                Origin::Environment,
                Origin::Flag
            ]
        );
    }

    #[test]
    fn only_installed_package_uses_habitat_root() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().to_owned();
        assert_eq!(package_layer(path.clone()), None);
        std::fs::write(path.join("IDENT"), "acme/web/1.0/20240101000000\n").expect("a file");
        let layers = Layers {
            below_pod: [load::defaults()]
                .into_iter()
                .chain(package_layer(path))
                .collect(),
            above_pod: vec![],
        };
        let settings = resolve(&layers, None).expect("settings");
        assert_eq!(settings.root, PathBuf::from("/hab"));
        assert_eq!(settings.name, "web");
    }
}
