//! Reads the settings for the HTTP address, the TLS files and the cache.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::reader::Reader;
use crate::cache::{CacheSettings, Secrets};
use crate::{Key, Listen, TlsFiles};

impl Reader<'_> {
    pub(super) fn listen(&mut self, key: Key) -> Option<Listen> {
        let text = self.text(key)?.to_owned();
        if text == "none" {
            return None;
        }
        // Accept `PORT` and `:PORT`, like many other servers.
        let port = text.strip_prefix(':').unwrap_or(&text);
        if let Ok(port) = port.parse::<u16>() {
            return Some(Listen::Any(port));
        }
        match text.parse::<SocketAddr>() {
            Ok(SocketAddr::V6(address)) if address.ip().is_unspecified() => {
                Some(Listen::Any(address.port()))
            }
            Ok(address) => Some(Listen::At(address)),
            Err(_) => {
                let reason = format!(
                    "invalid listen address {text:?}: expected a port, an address such as [::]:9631 or \
                     127.0.0.1:9631, or \"none\""
                );
                self.problem(key, reason);
                None
            }
        }
    }

    pub(super) fn cache(&mut self, key: Key) -> CacheSettings {
        let root = self
            .text(Key::Root)
            .map(|root| Path::new(root).join("cache"));
        let directory = match self.text(key) {
            Some("none") => None,
            Some(directory) => Some(PathBuf::from(directory)),
            None => root,
        };
        let secrets = if self.boolean(Key::CacheSecrets) {
            Secrets::Anywhere
        } else {
            Secrets::InMemory
        };
        CacheSettings { directory, secrets }
    }

    pub(super) fn tls(&mut self, private: Key) -> Option<TlsFiles> {
        let file = |key| self.text(key).map(PathBuf::from);
        let (key, certs, ca_certs) = (file(private), file(Key::Certs), file(Key::CaCerts));
        let mut requires = |given, flags: &str| {
            self.problem(given, format!("HTTPS also requires {flags}"));
            None
        };
        match (key, certs, ca_certs) {
            (Some(key), Some(certs), ca_certs) => Some(TlsFiles {
                key,
                certs,
                ca_certs,
            }),
            (None, None, None) => None,
            (None, None, Some(_)) => requires(Key::CaCerts, "--key and --certs"),
            (Some(_), None, _) => requires(private, "--certs"),
            (None, Some(_), _) => requires(Key::Certs, "--key"),
        }
    }
}
