//! Classifies watch errors and formats each as a one-line message with a suggested fix.

use std::error::Error;
use std::io;

use http::StatusCode;
use kube::client::AuthError;
use kube::core::Status;
use kube::runtime::watcher;
use kubesup_state::{Selector, WatchError, WatchErrorKind};

use super::response::InvalidResponse;
use super::sanitize::sanitize;
use super::transport::ResponseTimeout;
use super::watch_spec::Target;

/// Indicates that kubesup retries automatically.
const RETRYING: &str = "retrying";
/// The message that hyper's connector wraps around a DNS failure.
const LOOKUP: &str = "dns error";

/// Converts an error of kube's watcher.
pub(super) fn classify(target: &Target, error: &watcher::Error) -> WatchError {
    let kind = if is_watch_forbidden(error) {
        WatchErrorKind::Forbidden
    } else if is_server_down(error) {
        WatchErrorKind::ServerDown
    } else {
        WatchErrorKind::Other
    };
    let message = watch_line(target, error);
    WatchError { kind, message }
}

/// Formats a watch error, such as `cannot watch ConfigMap: shop/demo-config: 403 forbidden; grant {…}`.
fn watch_line(target: &Target, error: &watcher::Error) -> String {
    line(target, &explain(target, error))
}

/// Formats the message for a watch that is waiting for the version probe.
pub(super) fn probe_pending_line(target: &Target) -> String {
    let server = &target.server;
    line(
        target,
        &format!(
            "waiting for {server} to report its resourceVersion after a lost connection; check the API server"
        ),
    )
}

fn line(target: &Target, explained: &str) -> String {
    format!(
        "cannot watch {}: {}: {explained}",
        target.kind(),
        target.object()
    )
}

/// Formats the message for an object that cannot be decoded. `object` and `reason` must already be sanitized. Do not
/// pass a serde error for a Secret, because the error may quote a value.
pub(super) fn undecodable_line(
    target: &Target,
    object: &str,
    reason: &str,
    others: usize,
) -> String {
    let more = if others == 0 {
        String::new()
    } else {
        format!(" (and {others} more)")
    };
    let which = match target.selector() {
        Selector::Labels { .. } => format!("{}, {object}", target.object()),
        Selector::Name(_) => target.object(),
    };
    format!(
        "cannot read {}: {which}{more}: {reason}; the last readable version remains in effect, check the object \
         and the API server version",
        target.kind()
    )
}

/// Returns whether the watch's `resourceVersion` has expired (410). This is routine and requires a relist.
pub(super) fn is_expired(error: &watcher::Error) -> bool {
    status(error).is_some_and(|status| status.code == 410)
}

/// Returns whether a permission is missing (403).
pub(super) fn is_watch_forbidden(error: &watcher::Error) -> bool {
    status(error).is_some_and(|status| status.code == 403)
}

/// Returns whether the server responded at all, even with an error or an invalid response. Other errors mean that the
/// server is unreachable.
pub(super) fn server_responded(error: &watcher::Error) -> bool {
    match error {
        watcher::Error::InitialListFailed(error) | watcher::Error::WatchStartFailed(error) => {
            match error {
                kube::Error::Service(_) | kube::Error::HyperError(_) => chain(error)
                    .any(|error| error.is::<InvalidResponse>() || error.is::<AuthError>()),
                _ => true,
            }
        }
        _ => true,
    }
}

/// Returns whether the connection was refused or has no route. A DNS failure or a timeout does not prove that the
/// server is down.
pub(super) fn is_server_down(error: &watcher::Error) -> bool {
    let (watcher::Error::InitialListFailed(failed) | watcher::Error::WatchStartFailed(failed)) =
        error
    else {
        return false;
    };
    let refused = |error: &(dyn Error + 'static)| {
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
    !server_responded(error)
        && chain(failed)
            .take_while(|error| error.to_string() != LOOKUP)
            .any(refused)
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

/// Returns whether the watch must relist. After these errors, kube's watcher would continue with a stream that lost an
/// event, or with a version that was just rejected with HTTP 410.
pub(super) fn needs_new_list(error: &watcher::Error) -> bool {
    match error {
        watcher::Error::WatchStartFailed(_) => is_expired(error),
        watcher::Error::WatchFailed(error) => !matches!(error, kube::Error::ReadEvents(_)),
        watcher::Error::WatchError(_) => true,
        watcher::Error::InitialListFailed(_) | watcher::Error::NoResourceVersion => false,
    }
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
    let mut lookup = false;
    for error in chain(error) {
        deepest = sanitize(&error.to_string());
        lookup |= deepest == LOOKUP;
        if let Some(invalid) = error.downcast_ref::<InvalidResponse>() {
            return format!(
                "the response from {server} {invalid}; check that {server} is a Kubernetes API server"
            );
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
    if lookup {
        return format!("cannot resolve {server}: {deepest}; check the hostname and DNS");
    }
    format!("connection to {server} lost: {deepest}; {RETRYING}")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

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

    fn after_cannot_watch(error: kube::Error) -> String {
        let line = watch_line(&config_map(), &watcher::Error::InitialListFailed(error));
        line.strip_prefix("cannot watch ConfigMap: shop/demo-config: ")
            .unwrap()
            .to_owned()
    }

    #[test]
    fn forbidden_watch_names_rule_to_grant() {
        let line = |key| {
            let error = watcher::Error::WatchStartFailed(api(403));
            watch_line(&target(key), &error)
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
        let lookup = io::Error::other(NotFound(io::ErrorKind::ConnectionRefused.into()));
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

    /// Mimics the DNS error of hyper's connector.
    #[derive(Debug, thiserror::Error)]
    #[error("dns error")]
    struct NotFound(#[source] io::Error);

    #[test]
    fn relists_only_if_watcher_cannot_resume() {
        use watcher::Error as E;
        let serde = || kube::Error::SerdeError(serde_json::from_str::<u8>("<").unwrap_err());
        let cut = kube::Error::ReadEvents(io::ErrorKind::ConnectionReset.into());
        let in_stream = |code| E::WatchError(Status::failure("", "").with_code(code).boxed());
        for (error, expected) in [
            (E::InitialListFailed(api(410)), false),
            (E::WatchStartFailed(api(403)), false),
            (E::WatchStartFailed(api(410)), true),
            (E::WatchFailed(cut), false),
            (E::WatchFailed(serde()), true),
            (in_stream(410), true),
            (in_stream(500), true),
            (E::NoResourceVersion, false),
        ] {
            assert_eq!(needs_new_list(&error), expected, "{error:?}");
        }
    }
}
