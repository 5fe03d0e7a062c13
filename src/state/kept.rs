//! Owns what is kept of a world for a start without the API server, as bytes: a line for the version, the content, and the SHA-256 of
//! both. What is not whole, or is another version's, is not read. Never touches a file.

use std::fmt::Write as _;
use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use ring::digest::{Context, Digest, SHA256, digest};
use serde::{Deserialize, Serialize};

use super::{Inputs, World};

/// What was known, and what the program had taken over of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Kept {
    /// When, for people.
    pub at: String,
    /// The own Pod, from which the settings follow.
    pub pod: Arc<Pod>,
    /// The world that the program ran with.
    pub world: Arc<World>,
    /// What it was last started with and has lived with, when that is something else than the inputs of `world`.
    #[serde(default)]
    pub proved: Option<Arc<Inputs>>,
}

impl Kept {
    /// A Secret in it, if there is one, as `Secret shop/tls`.
    pub fn secret(&self) -> Option<&str> {
        let proved = self.proved.as_ref();
        let proved = proved.and_then(|proved| proved.secret());
        self.world.inputs.secret().or(proved)
    }
}

/// Why it cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    /// Another kubesup may see other things in it.
    #[error("another version of kubesup has written it")]
    Version,
    /// It was cut, or somebody has changed it.
    #[error("it is damaged")]
    Damaged,
    /// It is whole, and yet no world.
    #[error("it has not the form that this version writes: {0}")]
    Form(#[from] serde_json::Error),
    /// It is about another Pod.
    #[error("it is another Pod's")]
    Pod,
}

/// The first line. The crate's version counts too: the form follows its types.
pub(crate) const HEAD: &str = concat!("kubesup ", env!("CARGO_PKG_VERSION"), " observations 3\n");

/// Hex digits of a SHA-256, and the end of their line.
///
/// Not a limit: the form of a digest.
const SEAL: usize = 65;

impl Kept {
    /// Writes it. An error with the kind `FileTooLarge`: it would have more bytes than `most`.
    pub fn write(&self, to: impl Write, most: u64) -> io::Result<()> {
        // JSON is written by the quote and the comma: neither the digest nor the file is to hear of each.
        let mut sealed = BufWriter::new(Sealed {
            to,
            digest: Context::new(&SHA256),
            left: most,
        });
        sealed.write_all(HEAD.as_bytes())?;
        serde_json::to_writer(&mut sealed, self)?;
        sealed.write_all(b"\n")?;
        let Sealed { mut to, digest, .. } = sealed.into_inner()?;
        to.write_all(seal(digest.finish()).as_bytes())?;
        to.flush()
    }

    /// Reads what was written, when it is whole and this Pod's.
    pub fn read(bytes: &[u8], pod_uid: &str) -> Result<Kept, Unfit> {
        let Some(rest) = bytes.strip_prefix(HEAD.as_bytes()) else {
            return Err(Unfit::Version);
        };
        let end = bytes.len().checked_sub(SEAL).ok_or(Unfit::Damaged)?;
        let (content, sealed) = bytes.split_at_checked(end).ok_or(Unfit::Damaged)?;
        if seal(digest(&SHA256, content)).as_bytes() != sealed {
            return Err(Unfit::Damaged);
        }
        let end = rest.len().checked_sub(SEAL).ok_or(Unfit::Damaged)?;
        // As text, for which the decoders of the API's types are in the binary.
        let content = str::from_utf8(rest.get(..end).unwrap_or_default());
        let kept: Kept = serde_json::from_str(content.map_err(|_| Unfit::Damaged)?)?;
        if pod_uid.is_empty() || kept.pod.metadata.uid.as_deref() != Some(pod_uid) {
            return Err(Unfit::Pod);
        }
        Ok(kept)
    }
}

/// The last line.
pub(crate) fn seal(digest: Digest) -> String {
    let mut text = String::new();
    for byte in digest.as_ref() {
        // Writing to a String cannot fail.
        let _ = write!(text, "{byte:02x}");
    }
    text.push('\n');
    text
}

/// Passes on what is written, and keeps its digest.
struct Sealed<W> {
    to: W,
    digest: Context,
    left: u64,
}

impl<W: Write> Write for Sealed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        let too_large = || io::Error::from(io::ErrorKind::FileTooLarge);
        self.left = self.left.checked_sub(length).ok_or_else(too_large)?;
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
    use crate::{Document, Member, Sensitivity};

    fn kept() -> Kept {
        let document = Document {
            object: "ConfigMap shop/c".into(),
            sensitivity: Sensitivity::Public,
            data: [
                ("text".to_owned(), "a\n\"b\"".into()),
                ("bytes".to_owned(), vec![0, 159, 146, 150].into()),
            ]
            .into(),
        };
        let none = (BTreeMap::new(), BTreeMap::new());
        let inputs = Inputs::new(
            vec![document],
            none.0,
            none.1,
            BTreeMap::new(),
            "salt".into(),
        );
        let pod = json!({"metadata": {"name": "db-0", "uid": UID}});
        Kept {
            at: "2026-01-02T03:04:05Z".into(),
            pod: Arc::new(serde_json::from_value(pod).expect("a Pod")),
            world: Arc::new(World {
                inputs: Arc::new(inputs),
                ..World::default()
            }),
            proved: None,
        }
    }

    fn written() -> Vec<u8> {
        let mut bytes = Vec::new();
        kept().write(&mut bytes, 1 << 20).expect("room");
        bytes
    }

    #[test]
    fn what_is_read_is_what_was_written_and_of_this_pod_alone() {
        let bytes = written();
        let read = Kept::read(&bytes, UID).expect("whole");
        assert_eq!((&read.at, &read.pod), (&kept().at, &kept().pod));
        assert_eq!(read.world, kept().world);
        for other in ["u-1", ""] {
            assert!(matches!(Kept::read(&bytes, other), Err(Unfit::Pod)));
        }
    }

    #[test]
    fn a_member_comes_back_as_it_was_and_takes_less_than_a_hundred_bytes() {
        let ports = Arc::new(BTreeMap::from([("port".to_owned(), 80)]));
        let member = |number: u32| {
            let member = json!({"member_id": format!("{number:032x}"), "names": "10.0.0.1\ndb-0\n\n\n\n\n", "ports": ports,
                "ready": number & 1 != 0, "serving": number & 2 != 0, "terminating": number & 4 != 0});
            let member: Arc<Member> = serde_json::from_value(member).expect("a member");
            (Arc::clone(&member.member_id), member)
        };
        let mut many = kept();
        Arc::make_mut(&mut many.world).members = Arc::new((0..100).map(member).collect());
        let mut bytes = Vec::new();
        many.write(&mut bytes, 1 << 20).expect("room");
        assert_eq!(Kept::read(&bytes, UID).expect("whole").world, many.world);
        let each = (bytes.len() - written().len()) / 100;
        assert!(each < 100, "{each}");
    }

    #[test]
    fn what_is_too_large_is_not_written() {
        let size = u64::try_from(written().len()).expect("small");
        let write = |most| kept().write(io::sink(), most).map_err(|error| error.kind());
        assert_eq!(write(size), Ok(()));
        assert_eq!(write(size / 2), Err(io::ErrorKind::FileTooLarge));
    }

    proptest! {
        #[test]
        fn what_was_cut_or_changed_anywhere_is_never_read(at in 0_usize..100_000, by in 1_u8.., cut: bool) {
            let mut bytes = written();
            let at = at % bytes.len();
            if cut {
                bytes.truncate(at);
            } else {
                bytes[at] ^= by;
            }
            prop_assert!(Kept::read(&bytes, UID).is_err());
        }

        #[test]
        fn whatever_it_is_nothing_breaks(bytes: Vec<u8>, head: bool) {
            let head = if head { HEAD.as_bytes() } else { &[] };
            prop_assert!(Kept::read(&[head, &bytes].concat(), UID).is_err());
        }
    }
}
