//! Owns whether the API server streams lists: a watch that begins with all there is, up to a bookmark, and saves the list before it.
//! Never asks by itself, and never asks again for what was refused.
//!
//! Kubernetes 1.32 does, and each version from 1.34 on; the others refuse it with 422.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http::Uri;
use tracing::debug;

/// Cheap to clone; all clones are the same.
#[derive(Debug, Clone, Default)]
pub(super) struct Streaming {
    /// Shared by the watches of one transport, each of which may be the first that learns it.
    refused: Arc<AtomicBool>,
}

impl Streaming {
    /// Whether to ask for a streamed list, which is so until one was refused.
    pub(super) fn is_served(&self) -> bool {
        !self.refused.load(Ordering::Relaxed)
    }

    /// Notes that the server streams none, or none that comes to its end: from now on all lists are plain ones.
    pub(super) fn refuse(&self) {
        if !self.refused.swap(true, Ordering::Relaxed) {
            debug!("the API server streams no lists; they are asked for");
        }
    }
}

/// Whether this asks for a streamed list.
pub(super) fn is_asked(uri: &Uri) -> bool {
    let query = uri.query().unwrap_or_default();
    query
        .split('&')
        .any(|pair| pair == "sendInitialEvents=true")
}

/// The same, as new as a plain list. kube asks for version 0, which is whatever the server's cache has, and may be older than what was
/// seen; without one it is what etcd has now.
pub(super) fn newest(uri: &Uri) -> Uri {
    let newest = uri.to_string().replace("&resourceVersion=0", "");
    newest.parse().unwrap_or_else(|_no_uri| uri.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_streamed_list_is_asked_for_without_a_version() {
        let path = "http://api:443/api/v1/namespaces/shop/pods?&watch=true";
        let end = "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan";
        let kubes: Uri = format!("{path}{end}&resourceVersion=0").parse().unwrap();
        assert!(is_asked(&kubes));
        assert_eq!(newest(&kubes).to_string(), format!("{path}{end}"));
        let resumed: Uri = format!("{path}&resourceVersion=107").parse().unwrap();
        assert!(!is_asked(&resumed));
    }
}
