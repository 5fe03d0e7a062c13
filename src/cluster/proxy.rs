//! Chooses the proxy for an API server as kubectl does, from the kubeconfig or from the environment.

pub(super) mod connector;
mod no_proxy;

use std::collections::BTreeMap;
use std::fmt;

use http::Uri;
use http::uri::Scheme;
use percent_encoding::percent_decode_str;
use url::{Position, Url};

/// The registered port of SOCKS.
const SOCKS_PORT: u16 = 1080;

/// A proxy URL that cannot be used. The message omits the URL, because any part of an invalid URL can be the password.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid proxy URL in {0}: expected SCHEME://[USER:PASSWORD@]HOST[:PORT] with the scheme http, https or socks5; \
     percent-encode any special characters in the password"
)]
pub struct InvalidProxy(&'static str);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    /// `CONNECT`, with or without TLS.
    Http,
    Socks5,
}

#[derive(Clone)]
struct Credentials {
    user: String,
    password: String,
}

/// A proxy. No format shows its credentials.
#[derive(Clone)]
pub(super) struct Proxy {
    protocol: Protocol,
    /// The scheme, the host and the port.
    address: Uri,
    credentials: Option<Credentials>,
    /// The name of the variable or of the kubeconfig's field.
    origin: &'static str,
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = self.address.to_string();
        write!(f, "{} from {}", address.trim_end_matches('/'), self.origin)
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Proxy {
    /// Parses the kubeconfig's `proxy-url`, which applies to any server, regardless of `NO_PROXY`.
    pub(super) fn of_kubeconfig(url: &str) -> Result<Proxy, InvalidProxy> {
        Proxy::parse(url, "proxy-url")
    }

    /// Returns the proxy that the variables select for a server, with the rules of Go's `ProxyFromEnvironment`.
    pub(super) fn of_environment(
        server: &Uri,
        environment: &BTreeMap<String, String>,
    ) -> Result<Option<Proxy>, InvalidProxy> {
        let first = |names: [&'static str; 2]| {
            let values = names.into_iter();
            let mut values =
                values.filter_map(|name| Some((name, environment.get(name)?.as_str())));
            values.find(|(_, value)| !value.is_empty())
        };
        let names = if server.scheme() == Some(&Scheme::HTTP) {
            ["HTTP_PROXY", "http_proxy"]
        } else {
            ["HTTPS_PROXY", "https_proxy"]
        };
        let (Some((name, url)), Some(host)) = (first(names), server.host()) else {
            return Ok(None);
        };
        let exceptions = first(["NO_PROXY", "no_proxy"]).map_or("", |(_, list)| list);
        if no_proxy::is_exempt(unbracketed(host), port(server), exceptions) {
            return Ok(None);
        }
        Proxy::parse(url, name).map(Some)
    }

    /// Returns whether the connection to the proxy has its own TLS.
    pub(super) fn uses_tls(&self) -> bool {
        self.address.scheme() == Some(&Scheme::HTTPS)
    }

    fn parse(text: &str, origin: &'static str) -> Result<Proxy, InvalidProxy> {
        let url = if text.contains("://") {
            Url::parse(text)
        } else {
            Url::parse(&format!("http://{text}"))
        };
        let url = url.map_err(|_invalid| InvalidProxy(origin))?;
        let protocol = match url.scheme() {
            "http" | "https" => Protocol::Http,
            // As in Go, the proxy resolves the server's name with both schemes.
            "socks5" | "socks5h" => Protocol::Socks5,
            _ => return Err(InvalidProxy(origin)),
        };
        // With a `/` or a `#` in the password, the host and the port would be parts of the credentials.
        if url[Position::BeforePath..].contains('@') {
            return Err(InvalidProxy(origin));
        }
        let host = url.host_str().ok_or(InvalidProxy(origin))?;
        let port = url.port_or_known_default().unwrap_or(SOCKS_PORT);
        let address = format!("{}://{host}:{port}", url.scheme()).parse();
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let has_credentials = !url.username().is_empty() || url.password().is_some();
        Ok(Proxy {
            protocol,
            address: address.map_err(|_invalid| InvalidProxy(origin))?,
            credentials: has_credentials.then(|| Credentials {
                user: decode(url.username()),
                password: decode(url.password().unwrap_or_default()),
            }),
            origin,
        })
    }
}

fn port(server: &Uri) -> u16 {
    match server.port_u16() {
        Some(port) => port,
        None if server.scheme() == Some(&Scheme::HTTP) => 80,
        None => 443,
    }
}

/// Removes the brackets around an IPv6 address.
fn unbracketed(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(server: &'static str, variables: &[(&str, &str)]) -> Option<String> {
        let variables = variables.iter();
        let environment = variables.map(|(name, value)| ((*name).into(), (*value).into()));
        let proxy = Proxy::of_environment(&Uri::from_static(server), &environment.collect());
        proxy.unwrap().map(|it| it.to_string())
    }

    #[test]
    fn variable_depends_on_scheme_of_server() {
        let all = [
            ("HTTPS_PROXY", "a:1"),
            ("https_proxy", "b:2"),
            ("HTTP_PROXY", ""),
            ("http_proxy", "d"),
        ];
        for (server, expected) in [
            ("https://api", "http://a:1 from HTTPS_PROXY"),
            ("http://api", "http://d:80 from http_proxy"),
        ] {
            assert_eq!(selected(server, &all).as_deref(), Some(expected));
        }
        assert_eq!(selected("https://api", &all[2..]), None);
    }

    #[test]
    fn exempt_server_ignores_invalid_variable() {
        let variables = [("HTTPS_PROXY", "ftp://a"), ("no_proxy", "api:443,fd00::/8")];
        for server in ["https://api", "https://[fd00::1]:6443", "https://[::1]"] {
            assert_eq!(selected(server, &variables), None);
        }
    }

    #[test]
    fn formats_omit_credentials() {
        for (url, shown) in [
            ("https://me:p%40ss@proxy/", "https://proxy:443"),
            ("me:p@ss@proxy:3128", "http://proxy:3128"),
            ("socks5://me:p%40ss@[fd00::1]", "socks5://[fd00::1]:1080"),
            ("SOCKS5H://me:p%40ss@proxy:9", "socks5h://proxy:9"),
        ] {
            let proxy = Proxy::of_kubeconfig(url).unwrap();
            assert_eq!(format!("{proxy:?}"), format!("{shown} from proxy-url"));
            let Credentials { user, password } = proxy.credentials.unwrap();
            assert_eq!([user, password], ["me", "p@ss"]);
        }
    }

    #[test]
    fn invalid_url_is_not_quoted() {
        for url in [
            "socks4://me:1234@proxy",
            "http://me:1234/5@proxy",
            "http://me:1234#5@proxy",
            "http://me:1234x",
            "socks5://",
        ] {
            let error = Proxy::of_kubeconfig(url).unwrap_err().to_string();
            assert!(!error.contains("1234"), "{error}");
        }
    }
}
