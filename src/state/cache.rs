//! Serializes the cached state for an offline start.
//!
//! The format is a version line, the JSON content, and a SHA-256 checksum of both. Data that is corrupt or has another
//! format is rejected.

use std::io::{self, BufWriter, Write};
use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Pod, PodIP};
use ring::digest::{Context, Digest, SHA256, digest};
use serde::{Deserialize, Serialize};

use super::{ClusterState, Inputs, hex};

/// The cached Pod and the cluster state of the written files.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CachedState {
    /// The time of caching, formatted for display.
    pub cached_at: String,
    /// This Pod, which is needed to resolve the settings.
    pub pod: Arc<Pod>,
    /// The cluster state that the program ran with.
    pub cluster_state: Arc<ClusterState>,
    /// The inputs with the own copy, if they differ from the inputs of the cached cluster state.
    pub own_copy: Option<Arc<Inputs>>,
}

impl CachedState {
    /// Returns the name of any Secret in the cached state, such as `Secret shop/tls`.
    pub fn secret(&self) -> Option<String> {
        let own_copy = self.own_copy.as_deref().and_then(Inputs::secret);
        self.cluster_state.inputs.secret().or(own_copy)
    }

    /// Replaces the inputs of the cluster state with the own copy, so that the cache has only one revision.
    pub fn keep_only_own_copy(&mut self) {
        if let Some(own_copy) = self.own_copy.take() {
            Arc::make_mut(&mut self.cluster_state).inputs = own_copy;
        }
    }

    /// Replaces this Pod's addresses, which change if the Pod gets a new sandbox. The primary address is first.
    pub fn set_addresses(&mut self, addresses: &[IpAddr]) {
        let ips: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        if ips == self.cluster_state.pod.ips {
            return;
        }
        let status = Arc::make_mut(&mut self.pod).status.get_or_insert_default();
        status.pod_ip = ips.first().cloned();
        status.pod_ips = Some(ips.iter().map(|ip| PodIP { ip: ip.clone() }).collect());
        let state = Arc::make_mut(&mut self.cluster_state);
        state.pod.ip = ips.first().cloned().unwrap_or_default();
        state.pod.ips = ips;
        let members = Arc::make_mut(&mut state.members);
        if let Some(me) = members.get_mut(state.pod.member_id().as_str()) {
            Arc::make_mut(me).set_addresses(&state.pod.ips);
        }
    }
}

/// The reason why the cached state cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CacheError {
    /// Another kubesup version wrote the cache in a different format.
    #[error("the cache was written by another version of kubesup")]
    Version,
    /// The data was truncated or modified.
    #[error("the cache is corrupt")]
    Corrupt,
    /// The checksum is correct, but the content cannot be deserialized.
    #[error("the cache has an invalid format: {0}")]
    Format(#[from] serde_json::Error),
    /// The cache belongs to another Pod.
    #[error("the cache belongs to another Pod")]
    Pod,
}

/// The first line, with the version of the format. Every release must still read the caches in `tests/samples`.
pub(crate) const HEADER: &str = "kubesup state 7\n";

/// The length of the checksum line: 64 hex digits and a newline.
const CHECKSUM_LINE_BYTES: usize = 65;

impl CachedState {
    /// Writes the cached state. Fails with `FileTooLarge` if the data exceeds `max_bytes`.
    pub fn write(&self, to: impl Write, max_bytes: u64) -> io::Result<()> {
        // Buffer the serializer's many small writes before they reach the hasher and the file.
        let mut sealed = BufWriter::new(HashingWriter {
            to,
            digest: Context::new(&SHA256),
            remaining: max_bytes.saturating_sub(CHECKSUM_LINE_BYTES as u64),
        });
        sealed.write_all(HEADER.as_bytes())?;
        serde_json::to_writer(&mut sealed, self)?;
        sealed.write_all(b"\n")?;
        let HashingWriter { mut to, digest, .. } = sealed.into_inner()?;
        to.write_all(checksum_line(digest.finish()).as_bytes())?;
        to.flush()
    }

    /// Reads the cached state if it is intact and belongs to this Pod.
    pub fn read(bytes: &[u8], pod_uid: &str) -> Result<CachedState, CacheError> {
        let Some(rest) = bytes.strip_prefix(HEADER.as_bytes()) else {
            return Err(CacheError::Version);
        };
        let end = bytes
            .len()
            .checked_sub(CHECKSUM_LINE_BYTES)
            .ok_or(CacheError::Corrupt)?;
        let (content, sealed) = bytes.split_at_checked(end).ok_or(CacheError::Corrupt)?;
        if checksum_line(digest(&SHA256, content)).as_bytes() != sealed {
            return Err(CacheError::Corrupt);
        }
        let end = rest
            .len()
            .checked_sub(CHECKSUM_LINE_BYTES)
            .ok_or(CacheError::Corrupt)?;
        // Use `from_str`, because the binary already contains that instantiation of the API deserializers.
        let content = str::from_utf8(rest.get(..end).unwrap_or_default());
        let cached: CachedState = serde_json::from_str(content.map_err(|_| CacheError::Corrupt)?)?;
        if pod_uid.is_empty() || cached.pod.metadata.uid.as_deref() != Some(pod_uid) {
            return Err(CacheError::Pod);
        }
        Ok(cached)
    }
}

/// Formats the checksum line.
pub(crate) fn checksum_line(digest: Digest) -> String {
    format!("{}\n", hex(digest.as_ref()))
}

/// A writer that hashes the data and enforces a size limit.
struct HashingWriter<W> {
    to: W,
    digest: Context,
    remaining: u64,
}

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        let too_large = || io::Error::from(io::ErrorKind::FileTooLarge);
        self.remaining = self.remaining.checked_sub(length).ok_or_else(too_large)?;
        self.to.write_all(bytes)?;
        self.digest.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::test_support::UID;
    use crate::{Object, Part, ServiceMember, Sources};

    fn cached() -> CachedState {
        let object = Object {
            content: [
                ("text".to_owned(), "a\n\"b\"".into()),
                ("bytes".to_owned(), vec![0, 159, 146, 150].into()),
            ]
            .into(),
            ..Object::default()
        };
        let inputs = Inputs::from(Sources {
            objects: [(Part::ConfigMap("c".into()), Arc::new(object))].into(),
            ..Sources::default()
        });
        let pod = json!({"metadata": {"name": "db-0", "uid": UID}});
        CachedState {
            cached_at: "2026-01-02T03:04:05Z".into(),
            pod: Arc::new(serde_json::from_value(pod).expect("a Pod")),
            cluster_state: Arc::new(ClusterState {
                inputs: Arc::new(inputs),
                ..ClusterState::default()
            }),
            own_copy: None,
        }
    }

    fn written() -> Vec<u8> {
        let mut bytes = Vec::new();
        cached()
            .write(&mut bytes, 1 << 20)
            .expect("within the size limit");
        bytes
    }

    #[test]
    fn round_trips_only_for_same_pod() {
        let bytes = written();
        let read = CachedState::read(&bytes, UID).expect("a valid cache");
        assert_eq!(
            (&read.cached_at, &read.pod),
            (&cached().cached_at, &cached().pod)
        );
        assert_eq!(read.cluster_state, cached().cluster_state);
        for other in ["u-1", ""] {
            assert!(matches!(
                CachedState::read(&bytes, other),
                Err(CacheError::Pod)
            ));
        }
    }

    #[test]
    fn member_round_trips_in_under_100_bytes() {
        let ports = Arc::new(BTreeMap::from([("port".to_owned(), 80)]));
        let member = |number: u32| {
            let member = json!({"member_id": format!("{number:032x}"), "names": "10.0.0.1\ndb-0\n\n\n\n\n", "ports": ports,
                "ready": number & 1 != 0, "serving": number & 2 != 0, "terminating": number & 4 != 0});
            let member: Arc<ServiceMember> = serde_json::from_value(member).expect("a member");
            (Arc::clone(&member.member_id), member)
        };
        let mut many = cached();
        Arc::make_mut(&mut many.cluster_state).members = Arc::new((0..100).map(member).collect());
        let mut bytes = Vec::new();
        many.write(&mut bytes, 1 << 20)
            .expect("within the size limit");
        assert_eq!(
            CachedState::read(&bytes, UID)
                .expect("a valid cache")
                .cluster_state,
            many.cluster_state
        );
        let each = (bytes.len() - written().len()) / 100;
        assert!(each < 100, "{each}");
    }

    #[test]
    fn write_fails_above_size_limit() {
        let size = u64::try_from(written().len()).expect("small");
        let write = |max_bytes| {
            cached()
                .write(io::sink(), max_bytes)
                .map_err(|error| error.kind())
        };
        assert_eq!(write(size), Ok(()));
        assert_eq!(write(size / 2), Err(io::ErrorKind::FileTooLarge));
    }

    proptest! {
        #[test]
        fn rejects_truncated_or_modified_data(at in 0_usize..100_000, by in 1_u8.., cut: bool) {
            let mut bytes = written();
            let at = at % bytes.len();
            if cut {
                bytes.truncate(at);
            } else {
                bytes[at] ^= by;
            }
            prop_assert!(CachedState::read(&bytes, UID).is_err());
        }

        #[test]
        fn rejects_arbitrary_bytes_without_panicking(bytes: Vec<u8>, header: bool) {
            let header = if header { HEADER.as_bytes() } else { &[] };
            prop_assert!(CachedState::read(&[header, &bytes].concat(), UID).is_err());
        }
    }
}
