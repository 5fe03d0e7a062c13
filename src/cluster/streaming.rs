//! Tracks whether the API server supports streaming lists. A streaming list is a watch that starts with all existing
//! objects and a bookmark, which saves a list request.
//!
//! Kubernetes 1.32, 1.34 and later support streaming lists. Other versions respond with 422.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http::Uri;
use tracing::debug;

/// Whether the server supports streaming lists. Clones share state.
#[derive(Debug, Clone, Default)]
pub(super) struct Streaming {
    /// Shared by all watches of a transport, because any watch may detect the rejection first.
    unsupported: Arc<AtomicBool>,
}

impl Streaming {
    /// Returns true until the server has rejected a streaming list.
    pub(super) fn is_supported(&self) -> bool {
        !self.unsupported.load(Ordering::Relaxed)
    }

    /// Disables streaming lists, because the server rejects them or never completes them.
    pub(super) fn disable(&self) {
        if !self.unsupported.swap(true, Ordering::Relaxed) {
            debug!("the API server does not support streaming lists, using regular lists");
        }
    }
}

/// Returns whether the URI requests a streaming list.
pub(super) fn is_requested(uri: &Uri) -> bool {
    let query = uri.query().unwrap_or_default();
    query
        .split('&')
        .any(|pair| pair == "sendInitialEvents=true")
}

/// Removes kube's `resourceVersion=0` to request a consistent read. Version 0 allows cached data that may be older than
/// the state already observed.
pub(super) fn consistent_read(uri: &Uri) -> Uri {
    let consistent_read = uri.to_string().replace("&resourceVersion=0", "");
    consistent_read
        .parse()
        .unwrap_or_else(|_no_uri| uri.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streaming_list_omits_resource_version() {
        let path = "http://api:443/api/v1/namespaces/shop/pods?&watch=true";
        let end = "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan";
        let kubes: Uri = format!("{path}{end}&resourceVersion=0").parse().unwrap();
        assert!(is_requested(&kubes));
        assert_eq!(consistent_read(&kubes).to_string(), format!("{path}{end}"));
        let resumed: Uri = format!("{path}&resourceVersion=107").parse().unwrap();
        assert!(!is_requested(&resumed));
    }
}
