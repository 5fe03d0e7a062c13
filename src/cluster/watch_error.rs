//! Classifies watch errors and formats each as a one-line message with a suggested fix.

use std::error::Error;
use std::io;
use std::time::Duration;

use http::StatusCode;
use kube::client::AuthError;
use kube::core::Status;
use kube::runtime::watcher;
use kubesup_state::{Selector, WatchError, WatchErrorKind};

use super::proxy::connector::ProxyError;
use super::resolver::LookupError;
use super::sanitize::sanitize;
use super::transport::ResponseTimeout;
use super::watch_spec::Target;

/// Indicates that kubesup retries automatically.
const RETRYING: &str = "retrying";
/// Replaces the text of an error in the watch of a Secret, because a parser error may quote a value.
const REDACTED: &str = "details redacted because they may contain Secret data";

/// The reason why a kube watcher was abandoned.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Watcher(#[from] watcher::Error),
    #[error("the list was incomplete after {0:?}")]
    ListTimeout(Duration),
    #[error("{reason}")]
    Undecodable { name: String, reason: String },
}

impl Failure {
    /// Returns the error to report, such as `cannot watch ConfigMap: shop/demo-config: 403 forbidden; grant {…}`.
    pub(super) fn to_watch_error(&self, target: &Target) -> WatchError {
        let (kind, object) = (target.kind(), target.object());
        match self {
            Failure::Watcher(error) => WatchError {
                kind: classify(error),
                message: format!("cannot watch {kind}: {object}: {}", explain(target, error)),
            },
            Failure::ListTimeout(_) => WatchError::other(format!(
                "cannot watch {kind}: {object}: {self}; check the API server and the network ({RETRYING})"
            )),
            Failure::Undecodable { name, .. } => {
                let object = match target.selector() {
                    Selector::Labels { .. } => format!("{object}, {}", sanitize(name)),
                    Selector::Name(_) => object,
                };
                WatchError::other(format!(
                    "cannot read {kind}: {object}: {}; the last readable version remains in effect, check the \
                     object and the API server version",
                    self.cause(target)
                ))
            }
        }
    }

    /// Returns whether the server is unreachable, overloaded or failing, or rejects the credentials that all watches
    /// share. A 403 response does not count, because it may concern only one watch.
    pub(super) fn concerns_server(&self) -> bool {
        match self {
            Failure::Watcher(error) => match status(error) {
                Some(status) => matches!(status.code, 401 | 429 | 500..=599),
                None => true,
            },
            Failure::ListTimeout(_) => true,
            Failure::Undecodable { .. } => false,
        }
    }

    /// Returns the user who lacks a permission, if the API server names one.
    pub(super) fn denied_user(&self) -> Option<String> {
        let Failure::Watcher(error) = self else {
            return None;
        };
        let (_, rest) = status(error)?.message.split_once("is forbidden: User \"")?;
        let (user, _) = rest.split_once('"')?;
        Some(sanitize(user))
    }

    /// Returns the printable details of the failure.
    pub(super) fn cause(&self, target: &Target) -> String {
        if target.is_secret() {
            return REDACTED.to_owned();
        }
        sanitize(&self.to_string())
    }
}

fn classify(error: &watcher::Error) -> WatchErrorKind {
    if status(error).is_some_and(|status| status.code == 403) {
        WatchErrorKind::Forbidden
    } else if is_server_down(error) {
        WatchErrorKind::ServerDown
    } else {
        WatchErrorKind::Other
    }
}

/// Returns whether the connection was refused or has no route. A DNS failure or a timeout does not prove that the
/// server is down.
fn is_server_down(error: &watcher::Error) -> bool {
    let is_refused = |error: &(dyn Error + 'static)| {
        let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
        matches!(
            kind,
            Some(
                io::ErrorKind::ConnectionRefused
                    | io::ErrorKind::HostUnreachable
                    | io::ErrorKind::NetworkUnreachable
            )
        )
    };
    chain(error)
        .take_while(|error| !error.is::<LookupError>() && !error.is::<AuthError>())
        .any(is_refused)
}

/// Iterates over an error and its sources. Also visits the error inside an `io::Error`, which `source` skips.
pub(super) fn chain<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| {
        let error: &'a (dyn Error + 'static) = *error;
        let wrapped = error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref);
        match wrapped {
            Some(inner) => Some(inner as &(dyn Error + 'static)),
            None => error.source(),
        }
    })
}

fn status(error: &watcher::Error) -> Option<&Status> {
    match error {
        watcher::Error::WatchError(status)
        | watcher::Error::InitialListFailed(kube::Error::Api(status))
        | watcher::Error::WatchStartFailed(kube::Error::Api(status))
        | watcher::Error::WatchFailed(kube::Error::Api(status)) => Some(status),
        _ => None,
    }
}

/// Returns the cause and the suggested fix.
fn explain(target: &Target, error: &watcher::Error) -> String {
    let server = &target.server;
    if let Some(status) = status(error) {
        return explain_status(target, status);
    }
    let no_server = format!("check that {server} is a Kubernetes API server");
    match error {
        watcher::Error::InitialListFailed(error)
        | watcher::Error::WatchStartFailed(error)
        | watcher::Error::WatchFailed(error) => match error {
            kube::Error::SerdeError(_) if target.is_secret() => {
                format!("the response from {server} is invalid; {no_server}")
            }
            kube::Error::SerdeError(error) => {
                let error = sanitize(&error.to_string());
                format!("the response from {server} is invalid: {error}; {no_server}")
            }
            kube::Error::FromUtf8(_) => {
                format!("the response from {server} is not UTF-8; {no_server}")
            }
            kube::Error::Auth(error) => explain_credentials(error),
            other => explain_io(server, other),
        },
        _ => format!("the response from {server} has no resourceVersion; {no_server}"),
    }
}

fn explain_status(target: &Target, status: &Status) -> String {
    let code = status.code;
    let text = StatusCode::from_u16(code)
        .ok()
        .and_then(|code| code.canonical_reason());
    let text = text.unwrap_or("error").to_lowercase();
    let suggestion = match code {
        401 => "check that the token has not expired and its service account exists".to_owned(),
        403 => target.grant(),
        404 => format!(
            "check that {} serves {} (Kubernetes 1.21 or later)",
            target.server,
            target.permission().qualified()
        ),
        410 => "relisting".to_owned(),
        // Omit the server's message, which can differ between responses. The log includes it.
        429 | 500..=599 => RETRYING.to_owned(),
        _ => format!("{} responded: {}", target.server, sanitize(&status.message)),
    };
    format!("{code} {text}; {suggestion}")
}

fn explain_credentials(error: &AuthError) -> String {
    let error = sanitize(&error.to_string());
    format!("cannot load credentials: {error}; check the service account mount or the kubeconfig")
}

/// Describes a transport error by inspecting its source chain.
fn explain_io(server: &str, error: &kube::Error) -> String {
    let mut deepest = String::new();
    for error in chain(error) {
        deepest = sanitize(&error.to_string());
        if error.is::<ProxyError>() {
            return format!("{deepest} ({RETRYING})");
        }
        if error.is::<LookupError>() {
            return format!("cannot resolve {server}: {deepest}; check the hostname and DNS");
        }
        if let Some(ResponseTimeout { after }) = error.downcast_ref() {
            let seconds = after.as_secs_f32();
            return format!(
                "no response from {server} within {seconds} s; check the API server and the network ({RETRYING})"
            );
        }
        if let Some(error) = error.downcast_ref::<AuthError>() {
            return explain_credentials(error);
        }
        if let Some(rustls::Error::InvalidCertificate(cause)) = error.downcast_ref() {
            return format!(
                "cannot verify the certificate of {server}: {cause}; check that {}",
                match cause {
                    rustls::CertificateError::NotValidYet
                    | rustls::CertificateError::NotValidYetContext { .. }
                    | rustls::CertificateError::Expired
                    | rustls::CertificateError::ExpiredContext { .. } =>
                        "this node's clock is correct",
                    _ => "the CA belongs to this cluster",
                }
            );
        }
        if let Some(error) = error.downcast_ref::<io::Error>() {
            match error.kind() {
                io::ErrorKind::ConnectionRefused => {
                    return format!(
                        "connection refused by {server}; check that the API server is running ({RETRYING})"
                    );
                }
                io::ErrorKind::TimedOut
                | io::ErrorKind::HostUnreachable
                | io::ErrorKind::NetworkUnreachable => {
                    return format!(
                        "cannot reach {server}: {error}; check the network and any NetworkPolicies ({RETRYING})"
                    );
                }
                _ => {}
            }
        }
    }
    format!("connection to {server} lost: {deepest}; {RETRYING}")
}

#[cfg(test)]
mod tests {
    use kubesup_state::{PodIdentity, WatchKey};

    use super::*;

    fn target(key: WatchKey) -> Target {
        let identity = PodIdentity {
            namespace: "shop".into(),
            pod_name: "web-0".into(),
            ..PodIdentity::default()
        };
        Target::new(key, &identity, "10.96.0.1:443".into())
    }

    fn config_map() -> Target {
        target(WatchKey::ConfigMap {
            name: "demo-config".into(),
        })
    }

    fn api(code: u16) -> kube::Error {
        kube::Error::Api(
            Status::failure("no such thing", "X")
                .with_code(code)
                .boxed(),
        )
    }

    fn io_error(kind: io::ErrorKind) -> kube::Error {
        kube::Error::Service(Box::new(io::Error::new(kind, "os text")))
    }

    fn watch_line(target: &Target, error: watcher::Error) -> String {
        Failure::from(error).to_watch_error(target).message
    }

    fn after_cannot_watch(error: kube::Error) -> String {
        let line = watch_line(&config_map(), watcher::Error::InitialListFailed(error));
        line.strip_prefix("cannot watch ConfigMap: shop/demo-config: ")
            .unwrap()
            .to_owned()
    }

    #[test]
    fn forbidden_watch_names_rule_to_grant() {
        let line = |key| {
            let error = watcher::Error::WatchStartFailed(api(403));
            watch_line(&target(key), error)
        };
        let all = [
            WatchKey::Pod,
            WatchKey::EndpointSlices {
                service: "db".into(),
            },
            WatchKey::ConfigMap {
                name: "demo-config".into(),
            },
        ]
        .map(line);
        assert_eq!(
            all,
            [
                "cannot watch Pod: shop/web-0: 403 forbidden; grant {apiGroups: [\"\"], resources: [pods], \
                 verbs: [list, watch]} (kubesup rbac prints the complete Role)",
                "cannot watch EndpointSlices: namespace shop, Service db: 403 forbidden; grant {apiGroups: \
                 [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]} (kubesup rbac prints the \
                 complete Role)",
                "cannot watch ConfigMap: shop/demo-config: 403 forbidden; grant {apiGroups: [\"\"], resources: \
                 [configmaps], resourceNames: [demo-config], verbs: [list, watch]} (kubesup rbac prints the \
                 complete Role)",
            ]
        );
    }

    #[test]
    fn each_status_suggests_fix() {
        for (code, expected) in [
            (
                400,
                "400 bad request; 10.96.0.1:443 responded: no such thing",
            ),
            (
                401,
                "401 unauthorized; check that the token has not expired and its service account exists",
            ),
            (
                404,
                "404 not found; check that 10.96.0.1:443 serves configmaps (Kubernetes 1.21 or later)",
            ),
            (410, "410 gone; relisting"),
            (429, "429 too many requests; retrying"),
            (503, "503 service unavailable; retrying"),
        ] {
            assert_eq!(after_cannot_watch(api(code)), expected);
        }
    }

    #[test]
    fn each_transport_error_suggests_fix() {
        let no_response = ResponseTimeout {
            after: Duration::from_secs(30),
        };
        let certificate = rustls::CertificateError::UnknownIssuer;
        let certificate = io::Error::other(rustls::Error::InvalidCertificate(certificate));
        let no_token = AuthError::ReadTokenFile(io::ErrorKind::NotFound.into(), "/t".into());
        for (error, expected) in [
            (
                io_error(io::ErrorKind::ConnectionRefused),
                "connection refused by 10.96.0.1:443; check that the API server is running (retrying)",
            ),
            (
                io_error(io::ErrorKind::HostUnreachable),
                "cannot reach 10.96.0.1:443: os text; check the network and any NetworkPolicies (retrying)",
            ),
            (
                kube::Error::Service(Box::new(no_response)),
                "no response from 10.96.0.1:443 within 30 s; check the API server and the network (retrying)",
            ),
            (
                kube::Error::Service(Box::new(certificate)),
                "cannot verify the certificate of 10.96.0.1:443: UnknownIssuer; check that the CA belongs to \
                 this cluster",
            ),
            (
                kube::Error::ReadEvents(io::Error::other("keep-alive timed out")),
                "connection to 10.96.0.1:443 lost: keep-alive timed out; retrying",
            ),
            (
                kube::Error::SerdeError(serde_json::from_str::<u8>("<").unwrap_err()),
                "the response from 10.96.0.1:443 is invalid: expected value at line 1 column 1; check that \
                 10.96.0.1:443 is a Kubernetes API server",
            ),
            (
                kube::Error::Service(Box::new(LookupError(io::Error::other("no such host")))),
                "cannot resolve 10.96.0.1:443: no such host; check the hostname and DNS",
            ),
            (
                kube::Error::Service(Box::new(no_token)),
                "cannot load credentials: failed to read token file '\"/t\"': entity not found; check the \
                 service account mount or the kubeconfig",
            ),
        ] {
            assert_eq!(after_cannot_watch(error), expected);
        }
    }

    #[test]
    fn server_down_only_if_refused_or_unroutable() {
        let lookup = LookupError(io::ErrorKind::ConnectionRefused.into());
        let no_response = ResponseTimeout {
            after: Duration::from_secs(30),
        };
        let certificate = rustls::CertificateError::UnknownIssuer;
        let certificate = rustls::Error::InvalidCertificate(certificate);
        let command = AuthError::AuthExecStart(io::ErrorKind::ConnectionRefused.into());
        for (error, expected) in [
            (io_error(io::ErrorKind::ConnectionRefused), true),
            (io_error(io::ErrorKind::HostUnreachable), true),
            (io_error(io::ErrorKind::NetworkUnreachable), true),
            (io_error(io::ErrorKind::TimedOut), false),
            (io_error(io::ErrorKind::ConnectionReset), false),
            (kube::Error::Service(Box::new(lookup)), false),
            (kube::Error::Service(Box::new(no_response)), false),
            (
                kube::Error::Service(Box::new(io::Error::other(certificate))),
                false,
            ),
            (kube::Error::Service(Box::new(command)), false),
            (api(401), false),
            (api(403), false),
            (api(503), false),
        ] {
            let error = watcher::Error::InitialListFailed(error);
            assert_eq!(is_server_down(&error), expected, "{error:?}");
        }
    }

    #[test]
    fn only_errors_that_all_watches_share_concern_server() {
        let concerns_server =
            |error| Failure::from(watcher::Error::InitialListFailed(error)).concerns_server();
        assert!(concerns_server(io_error(io::ErrorKind::ConnectionRefused)));
        for code in [401, 429, 500, 503, 504] {
            assert!(concerns_server(api(code)), "{code}");
        }
        for code in [400, 403, 404, 410] {
            assert!(!concerns_server(api(code)), "{code}");
        }
    }

    #[test]
    fn parser_errors_of_secret_are_redacted() {
        let secret = target(WatchKey::Secret { name: "s".into() });
        let error = serde_json::from_str::<u8>("\"hunter2\"").unwrap_err();
        let undecodable = Failure::Undecodable {
            name: "s".into(),
            reason: error.to_string(),
        };
        let invalid = watcher::Error::InitialListFailed(kube::Error::SerdeError(error));
        for failure in [undecodable, invalid.into()] {
            let text = failure.to_watch_error(&secret).message + &failure.cause(&secret);
            assert!(
                text.contains("Secret") && !text.contains("hunter2"),
                "{text}"
            );
        }
    }
}
