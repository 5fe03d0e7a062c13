//! Opens the connection that carries TLS to the API server, either directly or as a tunnel through a proxy.

use std::error::Error;
use std::task::{Context, Poll};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::BoxFuture;
use http::{HeaderValue, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_socks::tcp::Socks5Stream;
use tower::{BoxError, Service, ServiceExt as _};

use super::{Credentials, Protocol, Proxy, port, unbracketed};
use crate::resolver::Resolver;
use crate::sanitize::sanitize;
use crate::watch_error::chain;

type Tcp = HttpConnector<Resolver>;
/// A connection that has TLS only if it leads to an `https` proxy.
type Stream = MaybeHttpsStream<TokioIo<TcpStream>>;
/// hyper-util does not export this type.
type TunnelError = <Tunnel<HttpsConnector<Tcp>> as Service<Uri>>::Error;

/// A failure to open a tunnel. It has no source, so that a refused connection is not attributed to the API server.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot use the proxy {proxy}: {cause}")]
pub struct ProxyError {
    proxy: String,
    cause: Cause,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Cause {
    #[error("authentication failed; check the user and the password in its URL")]
    Credentials,
    #[error("{0}; add the proxy's CA to the cluster's certificate-authority in the kubeconfig")]
    Untrusted(String),
    #[error("the tunnel was refused; check that the proxy allows and can reach the API server")]
    Refused,
    #[error("{0}; check that the proxy is running, and can reach the API server")]
    Other(String),
}

impl ProxyError {
    /// Returns whether each attempt fails until the user changes the configuration.
    pub(crate) fn is_permanent(&self) -> bool {
        matches!(self.cause, Cause::Credentials | Cause::Untrusted(_))
    }
}

impl Cause {
    fn of(error: &(dyn Error + 'static)) -> Cause {
        use tokio_socks::Error::{
            AuthorizationRequired, NoAcceptableAuthMethods, PasswordAuthFailure,
        };
        match (error.downcast_ref::<TunnelError>(), error.downcast_ref()) {
            (Some(TunnelError::ProxyAuthRequired), _)
            | (_, Some(AuthorizationRequired | NoAcceptableAuthMethods | PasswordAuthFailure(_))) =>
            {
                return Cause::Credentials;
            }
            (Some(TunnelError::TunnelUnsuccessful), _) => return Cause::Refused,
            _ => {}
        }
        let innermost = chain(error).last().unwrap_or(error);
        let text = sanitize(&innermost.to_string());
        match innermost.downcast_ref() {
            Some(rustls::Error::InvalidCertificate(_)) => Cause::Untrusted(text),
            _ => Cause::Other(text),
        }
    }
}

/// The connector under the API server's TLS.
#[derive(Debug, Clone)]
pub(crate) struct Connector {
    tcp: Tcp,
    /// The connector for a proxy with `CONNECT`.
    https: HttpsConnector<Tcp>,
    proxy: Option<Proxy>,
}

impl Connector {
    /// Creates a connector. As in kubectl, the API server's `tls` also verifies an `https` proxy.
    pub(crate) fn new(tcp: Tcp, tls: ClientConfig, proxy: Option<Proxy>) -> Connector {
        let https = HttpsConnectorBuilder::new().with_tls_config(tls);
        let https = https.https_or_http().enable_http1();
        Connector {
            https: https.wrap_connector(tcp.clone()),
            tcp,
            proxy,
        }
    }

    async fn connect(self, server: Uri) -> Result<Stream, BoxError> {
        let Some(proxy) = self.proxy else {
            return Ok(Stream::Http(self.tcp.oneshot(server).await?));
        };
        let tunnel = match proxy.protocol {
            Protocol::Http => http_tunnel(self.https, &proxy, server).await,
            Protocol::Socks5 => socks_tunnel(self.tcp, &proxy, server).await,
        };
        tunnel.map_err(|error| {
            let (proxy, cause) = (proxy.to_string(), Cause::of(&*error));
            ProxyError { proxy, cause }.into()
        })
    }
}

impl Service<Uri> for Connector {
    type Response = Stream;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Stream, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, server: Uri) -> Self::Future {
        Box::pin(self.clone().connect(server))
    }
}

async fn http_tunnel(
    https: HttpsConnector<Tcp>,
    proxy: &Proxy,
    server: Uri,
) -> Result<Stream, BoxError> {
    let mut tunnel = Tunnel::new(proxy.address.clone(), https);
    if let Some(Credentials { user, password }) = &proxy.credentials {
        let basic = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
        tunnel = tunnel.with_auth(HeaderValue::try_from(basic)?);
    }
    Ok(tunnel.oneshot(server).await?)
}

/// hyper-util's SOCKS connector would link `getaddrinfo` into the static binary. See [`crate::resolver`].
async fn socks_tunnel(tcp: Tcp, proxy: &Proxy, server: Uri) -> Result<Stream, BoxError> {
    let socket = tcp.oneshot(proxy.address.clone()).await?.into_inner();
    let target = (
        unbracketed(server.host().unwrap_or_default()),
        port(&server),
    );
    let stream = match &proxy.credentials {
        Some(Credentials { user, password }) => {
            Socks5Stream::connect_with_password_and_socket(socket, target, user, password).await
        }
        None => Socks5Stream::connect_with_socket(socket, target).await,
    };
    Ok(Stream::Http(TokioIo::new(stream?.into_inner())))
}
