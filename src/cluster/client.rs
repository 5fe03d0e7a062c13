//! Builds API server clients from the in-cluster environment or a kubeconfig file.
//!
//! In a Pod, `KUBECONFIG` and the proxy variables belong to the application. Only a command with a kubeconfig uses them.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use http::uri::Scheme;
use http::{Request, Response, Uri};
use hyper::body::Bytes;
use kube::client::Body;
use kube::client::ConfigExt as _;
use kube::client::middleware::{AuthLayer, ExtraHeadersLayer};
use kube::config::{ExecInteractiveMode, Kubeconfig, KubeconfigError};
use kube::{Client, Config};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tower::{BoxError, ServiceBuilder, service_fn};

use super::outage::Coordinator;
use super::proxy::{InvalidProxy, Proxy};
use super::retry_after::{self, COMMAND_RETRIES};
use super::small_file;
use super::timeouts::Timeouts;
use super::token::{self, TokenReader};
use super::transport::{HttpVersions, Transport};

/// Maximum size in bytes of the service account's token or CA file.
///
/// Enough for a bundle of 100 certificates.
const FILE: u64 = 1 << 20;

/// The variable that holds the API server address in every Pod.
const HOST: &str = "KUBERNETES_SERVICE_HOST";

/// An error that occurs while configuring a client, before any request is sent.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// A context was specified, but no kubeconfig exists.
    #[error(
        "cannot use context {0}: no kubeconfig found; pass --kubeconfig FILE or set KUBECONFIG"
    )]
    NoContext(String),
    /// An in-cluster environment variable is missing or invalid.
    #[error(
        "cannot find the API server: environment variable {variable} {problem}; run kubesup in a Pod, pass \
         --kubeconfig FILE, or use -f DIR to run without a cluster"
    )]
    Environment {
        /// The variable name.
        variable: &'static str,
        /// The problem with the variable.
        problem: String,
    },
    /// A service account file cannot be read.
    #[error(
        "cannot use the service account: {}: {source}; set automountServiceAccountToken: true and check that the \
         container's user can read the file, or pass --no-cluster", file.display()
    )]
    ServiceAccount {
        /// The file path.
        file: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The kubeconfig is unreadable or invalid.
    #[error(
        "cannot use the kubeconfig: {}: {}; check it with kubectl config view --minify",
        file.display(), reason(source)
    )]
    Kubeconfig {
        /// The kubeconfig path.
        file: PathBuf,
        /// The cause.
        source: Box<KubeconfigError>,
    },
    /// The kubeconfig or a variable has an invalid proxy URL.
    #[error(transparent)]
    Proxy(#[from] InvalidProxy),
    /// A certificate, a key or the TLS server name is invalid.
    #[error(
        "cannot set up TLS to {server}: {origin}: {problem}; check the certificates and keys{hint}"
    )]
    Tls {
        /// The API server.
        server: String,
        /// The source of the certificates.
        origin: String,
        /// The cause.
        problem: String,
        /// An additional suggested fix.
        hint: &'static str,
    },
    /// The credentials are not usable.
    #[error("cannot authenticate to {server}: {origin}: {problem}; check the token or user")]
    Credentials {
        /// The API server.
        server: String,
        /// The source of the credentials.
        origin: String,
        /// The cause.
        problem: String,
    },
}

/// Formats the error without kube's copy of the file name, which our message already contains.
fn reason(error: &KubeconfigError) -> String {
    match error {
        KubeconfigError::ReadConfig(source, _) => source.to_string(),
        other => other.to_string(),
    }
}

/// The address of the API server and the credentials to use.
#[derive(Debug, Clone)]
pub struct Access {
    config: Config,
    origin: String,
    /// Replaces the credentials of `config` in a [`Connection`].
    token: Option<TokenReader>,
    /// Replaces the proxy of `config`.
    proxy: Option<Proxy>,
    /// How often a client repeats a request after `Retry-After`.
    retries: u32,
}

/// Shows the server address, its source and any proxy, so that users can notice a wrong cluster.
impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (from {})", authority(&self.config), self.origin)?;
        match &self.proxy {
            Some(proxy) => write!(f, " through the proxy {proxy}"),
            None => Ok(()),
        }
    }
}

impl Access {
    fn new(config: Config, origin: &Path) -> Access {
        Access {
            config,
            origin: origin.display().to_string(),
            token: None,
            proxy: None,
            retries: 0,
        }
    }

    /// Makes a [`Connection`] take its token from the reader, instead of reading the file.
    pub fn use_token(&mut self, reader: TokenReader) {
        self.config.auth_info.token_file = None;
        self.token = Some(reader);
    }

    /// Denies a credential plugin the use of stdin and stderr.
    pub(super) fn forbid_prompts(&mut self) {
        if let Some(plugin) = &mut self.config.auth_info.exec {
            plugin.interactive_mode = Some(ExecInteractiveMode::Never);
        }
    }

    /// Returns the namespace of the kubeconfig context, or `default` for in-cluster access.
    pub fn namespace(&self) -> &str {
        &self.config.default_namespace
    }

    /// Makes the clients repeat a request after `Retry-After`, which only a command may do.
    pub(super) fn for_command(self) -> Access {
        Access {
            retries: COMMAND_RETRIES,
            ..self
        }
    }

    /// Builds a client that uses HTTP/1.1, and therefore supports protocol upgrades. `Client::try_from` is similar, but
    /// resolves names with the C library.
    pub(super) fn plain(mut self) -> Result<Client, ClientError> {
        self.prepare_tls();
        let tls = self.config.rustls_client_config();
        Ok(Connection::new(self, tls, HttpVersions::Http1, Timeouts::default())?.client())
    }

    /// Installs the TLS provider, and avoids loading the system roots if no certificate needs them.
    fn prepare_tls(&mut self) {
        // Fails only if a provider is already installed, and ring is the only provider in the binary.
        #[expect(deprecated, reason = "see rustls in Cargo.toml")]
        let _already_installed = rustls::crypto::ring::default_provider().install_default();
        let uses_tls = self.config.cluster_url.scheme() == Some(&Scheme::HTTPS)
            || self.proxy.as_ref().is_some_and(Proxy::uses_tls);
        if !uses_tls || self.config.accept_invalid_certs {
            self.config.root_cert.get_or_insert_default();
        }
    }
}

/// Returns whether the environment indicates that kubesup runs in a Pod.
pub fn is_in_cluster(environment: &BTreeMap<String, String>) -> bool {
    environment.get(HOST).is_some_and(|host| !host.is_empty())
}

/// Configures in-cluster access.
///
/// The address comes from `KUBERNETES_SERVICE_HOST` and `KUBERNETES_SERVICE_PORT`. The token and CA come from
/// `service_account` (see [`super::identity::SERVICE_ACCOUNT`]). Both files are reread about once a minute, so rotation
/// needs no restart.
pub fn in_cluster(
    env: &BTreeMap<String, String>,
    service_account: &Path,
) -> Result<Access, ClientError> {
    let variable = |variable: &'static str| match env.get(variable) {
        Some(value) if !value.is_empty() => Ok(value.as_str()),
        _ => Err(ClientError::Environment {
            variable,
            problem: "is not set".into(),
        }),
    };
    let host = variable(HOST)?;
    let port = variable("KUBERNETES_SERVICE_PORT")?;
    let problem = format!("is '{port}', which is not a valid port");
    let port = port
        .parse::<u16>()
        .map_err(|_not_a_number| ClientError::Environment {
            variable: "KUBERNETES_SERVICE_PORT",
            problem,
        })?;
    let host = match host.parse::<IpAddr>() {
        Ok(IpAddr::V6(address)) => format!("[{address}]"),
        _ => host.to_owned(),
    };
    let url = format!("https://{host}:{port}")
        .parse::<Uri>()
        .map_err(|source| ClientError::Environment {
            variable: HOST,
            problem: format!("is '{host}', which is not a valid host: {source}"),
        })?;
    let files = [token::file(service_account), service_account.join("ca.crt")];
    for file in &files {
        // Read the files early, because a later error would not include the path or the fix.
        small_file::read(file, FILE).map_err(|source| ClientError::ServiceAccount {
            file: file.clone(),
            source,
        })?;
    }
    let [token, authority] = files;
    let mut config = Config::new(url);
    config.auth_info.token_file = Some(token.display().to_string());
    config.root_cert_file = Some(authority);
    // Skip loading the system roots, because the CA file replaces them.
    config.root_cert = Some(Vec::new());
    Ok(Access::new(config, service_account))
}

/// Configures access from the current context of a kubeconfig file.
///
/// Supports a token, a token file (reread about once a minute), a client certificate or an exec plugin. The first
/// plugin call blocks. kube runs later calls on another thread, where a refresh can fail once if the reaper collects
/// the exit status first.
pub fn kubeconfig(file: &Path) -> Result<Access, ClientError> {
    kubeconfigs(&[file.to_owned()], None)
}

/// Configures a command's access as kubectl does, with the proxy variables of `environment`.
pub(super) fn user_kubeconfigs(
    files: &[PathBuf],
    context: Option<&str>,
    environment: &BTreeMap<String, String>,
) -> Result<Access, ClientError> {
    let mut access = kubeconfigs(files, context)?.for_command();
    if access.proxy.is_none() {
        access.proxy = Proxy::of_environment(&access.config.cluster_url, environment)?;
    }
    Ok(access)
}

/// Configures access from merged kubeconfig files, where earlier files take precedence. `context` defaults to the
/// current context.
fn kubeconfigs(files: &[PathBuf], context: Option<&str>) -> Result<Access, ClientError> {
    let mut kubeconfig = Kubeconfig::default();
    let mut file = Path::new("");
    for next in files.iter().rev() {
        file = next;
        let failed = |source| ClientError::Kubeconfig {
            file: file.to_owned(),
            source: Box::new(source),
        };
        let mut read = Kubeconfig::read_from(file).map_err(failed)?;
        // Like kubectl, treat an empty `current-context` as unset.
        read.current_context = read.current_context.filter(|context| !context.is_empty());
        kubeconfig = read.merge(kubeconfig).map_err(failed)?;
    }
    let failed = |source| ClientError::Kubeconfig {
        file: file.to_owned(),
        source: Box::new(source),
    };
    if let Some(context) = context {
        kubeconfig.current_context = Some(context.to_owned());
    }
    let proxy = take_proxy_url(&mut kubeconfig);
    let mut access = Access::new(Config::try_from(kubeconfig).map_err(failed)?, file);
    access.proxy = proxy.as_deref().map(Proxy::of_kubeconfig).transpose()?;
    Ok(access)
}

/// Returns the `proxy-url` of the current cluster, and leaves a placeholder that no connection uses. Without one, kube
/// would read `HTTPS_PROXY`, and fail if that variable is invalid.
fn take_proxy_url(kubeconfig: &mut Kubeconfig) -> Option<String> {
    let current = kubeconfig.current_context.as_ref()?;
    let mut contexts = kubeconfig.contexts.iter();
    let context = contexts.find(|named| &named.name == current)?;
    let name = &context.context.as_ref()?.cluster;
    let mut clusters = kubeconfig.clusters.iter_mut();
    let cluster = clusters
        .find(|named| &named.name == name)?
        .cluster
        .as_mut()?;
    let url = cluster.proxy_url.replace("http://unused".to_owned());
    url.filter(|url| !url.is_empty())
}

/// A connection to the API server, shared by all clients that are created from it.
#[derive(Clone)]
pub struct Connection {
    config: Config,
    auth: Option<Arc<AuthLayer>>,
    token: Option<TokenReader>,
    headers: ExtraHeadersLayer,
    transport: Transport,
    retries: u32,
    timeouts: Timeouts,
    coordinator: Arc<Coordinator>,
}

/// Prepares a connection and reads the credentials. Does not send a request.
///
/// Like kubectl, uses the system roots for an `https` server without a configured CA. Loading the roots takes about 26
/// ms on a temporary thread. In an image without roots (`scratch`), the error suggests configuring a CA.
pub async fn connect(mut access: Access, timeouts: Timeouts) -> Result<Connection, ClientError> {
    access.prepare_tls();
    let tls = tls_config(&access.config).await;
    Connection::new(access, tls, HttpVersions::All, timeouts)
}

async fn tls_config(config: &Config) -> Result<ClientConfig, kube::Error> {
    // An exec plugin must run on this thread. Otherwise, the reaper could collect its exit status.
    if config.root_cert.is_some() || config.auth_info.exec.is_some() {
        return config.rustls_client_config();
    }
    let (sender, loaded) = tokio::sync::oneshot::channel();
    let thread_config = config.clone();
    let thread = std::thread::Builder::new().name("system-roots".into());
    let started = thread.spawn(move || {
        let _receiver_dropped = sender.send(thread_config.rustls_client_config());
    });
    match (started, loaded.await) {
        (Ok(_), Ok(result)) => result,
        // Block if no thread can be spawned.
        _ => config.rustls_client_config(),
    }
}

fn authority(config: &Config) -> String {
    let authority = config.cluster_url.authority();
    // Omit any user and password.
    let host = authority.and_then(|authority| authority.as_str().rsplit('@').next());
    host.map_or_else(|| config.cluster_url.to_string(), str::to_owned)
}

impl Connection {
    fn new(
        access: Access,
        tls: Result<ClientConfig, kube::Error>,
        versions: HttpVersions,
        timeouts: Timeouts,
    ) -> Result<Connection, ClientError> {
        let Access {
            config,
            origin,
            token,
            proxy,
            retries,
        } = access;
        let server = authority(&config);
        let hint = if config.root_cert.is_none() {
            ", or specify the cluster's CA (certificate-authority-data)"
        } else {
            ""
        };
        let tls_error = |problem: String| ClientError::Tls {
            server: server.clone(),
            origin: origin.clone(),
            problem,
            hint,
        };
        let tls = tls.map_err(|error| tls_error(error.to_string()))?;
        let name = config.tls_server_name.clone().map(ServerName::try_from);
        let name = name
            .transpose()
            .map_err(|error| tls_error(format!("tls-server-name: {error}")))?;
        let credentials = |error: kube::Error| ClientError::Credentials {
            server: server.clone(),
            origin: origin.clone(),
            problem: error.to_string(),
        };
        Ok(Connection {
            auth: config.auth_layer().map_err(credentials)?.map(Arc::new),
            token,
            headers: config.extra_headers_layer().map_err(credentials)?,
            transport: Transport::new(tls, name, proxy, versions, timeouts.response),
            retries,
            coordinator: Coordinator::new(timeouts.outage_backoff.clone()),
            config,
            timeouts,
        })
    }

    /// Returns the `host:port` of the API server, for messages.
    pub fn server(&self) -> String {
        authority(&self.config)
    }

    /// Returns the timeouts of this connection.
    pub fn timeouts(&self) -> &Timeouts {
        &self.timeouts
    }

    /// Returns the coordinator that all watches of this connection share.
    pub(super) fn coordinator(&self) -> &Arc<Coordinator> {
        &self.coordinator
    }

    /// Returns a client that uses this connection. Only the client of a command repeats a request after `Retry-After`.
    pub fn client(&self) -> Client {
        let retries = self.retries;
        self.client_with(move |transport, request| retry_after::send(transport, request, retries))
    }

    /// Returns a client that opens its own connection, and closes it when the client is dropped.
    pub(super) fn separate_client(&self) -> Client {
        let transport = self.transport.separate();
        self.client_with(move |_shared, request| transport.clone().send(request))
    }

    /// Returns a client that passes each request and the shared transport to `send`.
    ///
    /// Builds kube's middleware stack without retries and tracing. Each client owns a small task (tower's buffer) that
    /// ends when the client is dropped.
    pub(super) fn client_with<F, B>(
        &self,
        send: impl Fn(Transport, Request<Body>) -> F + Clone + Send + 'static,
    ) -> Client
    where
        F: Future<Output = Result<Response<B>, BoxError>> + Send + 'static,
        B: hyper::body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        let (transport, token) = (self.transport.clone(), self.token.clone());
        let service = ServiceBuilder::new()
            .layer(self.config.base_uri_layer())
            .option_layer(self.auth.as_deref())
            .layer(&self.headers)
            .service(service_fn(move |mut request| {
                if let Some(token) = &token {
                    token.authorize(&mut request);
                }
                send(transport.clone(), request)
            }));
        Client::new(service, self.config.default_namespace.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn env(host: &str, port: &str) -> BTreeMap<String, String> {
        let pairs = [
            ("KUBERNETES_SERVICE_HOST", host),
            ("KUBERNETES_SERVICE_PORT", port),
        ];
        pairs
            .into_iter()
            .map(|(k, v)| (k.to_owned(), v.to_owned()))
            .collect()
    }

    fn service_account(files: &[&str]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        for file in files {
            std::fs::write(directory.path().join(file), "x").unwrap();
        }
        directory
    }

    fn write(text: &str) -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("config");
        std::fs::write(&file, text).unwrap();
        (directory, file)
    }

    const CONTEXT: &str =
        "{current-context: a, contexts: [{name: a, context: {cluster: c, user: u}}], ";

    #[test]
    fn address_comes_from_environment() {
        let directory = service_account(&["token", "ca.crt"]);
        for (host, expected) in [
            ("10.96.0.1", "https://10.96.0.1:6443/"),
            ("fd00::1", "https://[fd00::1]:6443/"),
            ("api.example", "https://api.example:6443/"),
        ] {
            let access = in_cluster(&env(host, "6443"), directory.path()).unwrap();
            assert_eq!(access.config.cluster_url.to_string(), expected);
        }
    }

    #[test]
    fn errors_name_missing_variable_or_file() {
        let directory = service_account(&["token"]);
        let error = |env, directory| in_cluster(&env, directory).unwrap_err().to_string();
        let unset = error(BTreeMap::new(), directory.path());
        assert!(
            unset.contains("KUBERNETES_SERVICE_HOST is not set; run kubesup in a Pod"),
            "{unset}"
        );
        let port = error(env("h", "tcp"), directory.path());
        assert!(
            port.contains("KUBERNETES_SERVICE_PORT is 'tcp', which is not a valid port"),
            "{port}"
        );
        let file = error(env("h", "1"), directory.path());
        assert!(
            file.contains("/ca.crt: No such file or directory"),
            "{file}"
        );
    }

    #[tokio::test]
    async fn empty_ca_error_names_source() {
        let directory = service_account(&["token", "ca.crt"]);
        let access = in_cluster(&env("10.0.0.1", "443"), directory.path()).unwrap();
        let error = connect(access, Timeouts::default())
            .await
            .err()
            .unwrap()
            .to_string();
        let expected = format!(
            "cannot set up TLS to 10.0.0.1:443: {}: ",
            directory.path().display()
        );
        assert!(error.starts_with(&expected), "{error}");
    }

    #[test]
    fn invalid_kubeconfig_error_names_file() {
        for (text, cause) in [
            ("{}", "failed to determine current context"),
            ("{current-context: a}", "failed to load current context: a"),
            ("clusters: 7", "failed to parse kubeconfig YAML"),
        ] {
            let (_directory, file) = write(text);
            let error = kubeconfig(&file).unwrap_err().to_string();
            let expected = format!("cannot use the kubeconfig: {}: {cause}", file.display());
            assert!(error.starts_with(&expected), "{error}");
        }
        let error = kubeconfig(Path::new("/nowhere")).unwrap_err().to_string();
        assert!(
            error.starts_with("cannot use the kubeconfig: /nowhere: No such file"),
            "{error}"
        );
    }

    #[test]
    fn proxy_url_takes_precedence_over_variables() {
        let environment = [("HTTPS_PROXY", "q"), ("NO_PROXY", "exempt")];
        let environment = environment
            .map(|(name, value)| (name.into(), value.into()))
            .into();
        for (server, url, expected) in [
            ("exempt", "http://p", Some("http://p:80 from proxy-url")),
            ("other", "http://p", Some("http://p:80 from proxy-url")),
            ("other", "", Some("http://q:80 from HTTPS_PROXY")),
            ("exempt", "", None),
        ] {
            let (_directory, file) = write(&format!(
                "{CONTEXT} clusters: [{{name: c, cluster: {{server: 'https://{server}', proxy-url: '{url}'}}}}]}}"
            ));
            let access = user_kubeconfigs(&[file], None, &environment).unwrap();
            assert_eq!(access.proxy.map(|it| it.to_string()).as_deref(), expected);
        }
    }

    #[tokio::test]
    async fn plain_http_reports_missing_token_file() {
        let (_directory, file) = write(&format!(
            "{CONTEXT} clusters: [{{name: c, cluster: {{server: 'http://127.0.0.1:1'}}}}], \
             users: [{{name: u, user: {{tokenFile: gone}}}}]}}"
        ));
        let access = kubeconfig(&file).unwrap();
        let error = connect(access, Timeouts::default())
            .await
            .err()
            .unwrap()
            .to_string();
        assert!(
            error.starts_with("cannot authenticate to 127.0.0.1:1: "),
            "{error}"
        );
        assert!(
            error.contains("gone") && error.contains("No such file"),
            "{error}"
        );
    }
}
