//! Defines a candidate's holder identity: `<pod>/<container>/<uid>/<nonce>`.

use kubesup_settings::names::is_name;

/// Splits a `holderIdentity` into `<pod>/<container>/<uid>/<nonce>`, or returns `None` if the format differs.
///
/// The Lease is untrusted input. Each part must be a valid Kubernetes name, which is safe in shells, paths, logs and
/// terminals.
pub fn identity_parts(text: &str) -> Option<[&str; 4]> {
    let mut parts = text.split('/');
    let four = [parts.next()?, parts.next()?, parts.next()?, parts.next()?];
    (parts.next().is_none() && four.into_iter().all(is_name)).then_some(four)
}

/// Identifies a single run of kubesup in a container of a Pod.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, derive_more::Display)]
#[display("{pod}/{container}/{uid}/{nonce}")]
pub struct HolderIdentity {
    /// The Pod's name.
    pub pod: String,
    /// The container's name.
    pub container: String,
    /// The Pod's UID.
    pub uid: String,
    /// A value that differs for each run.
    pub nonce: String,
}

impl HolderIdentity {
    /// Parses a `holderIdentity`. Returns `None` if it is not in kubesup's format.
    pub fn parse(text: &str) -> Option<HolderIdentity> {
        let [pod, container, uid, nonce] = identity_parts(text)?.map(ToOwned::to_owned);
        Some(HolderIdentity {
            pod,
            container,
            uid,
            nonce,
        })
    }

    /// Returns whether `holder` is an earlier run in the same container of the same Pod.
    ///
    /// Runs never overlap, so the earlier run and all of its processes have exited.
    pub fn is_successor_of(&self, holder: &str) -> bool {
        HolderIdentity::parse(holder).is_some_and(|other| {
            (&other.pod, &other.container, &other.uid) == (&self.pod, &self.container, &self.uid)
                && other.nonce != self.nonce
        })
    }

    /// Returns Habitat's `member_id`: the Pod's UID without dashes.
    pub fn member_id(&self) -> String {
        self.uid.replace('-', "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_round_trips_and_rejects_other_formats() {
        let identity = HolderIdentity::parse("db-0/db/u-1/x").expect("an identity");
        assert_eq!(identity.to_string(), "db-0/db/u-1/x");
        assert_eq!(identity.member_id(), "u1");
        for other in [
            "",
            "db-0",
            "db-0_7f",
            "a/b/c",
            "a/b/c/d/e",
            "//u/x",
            "a//b/c",
        ] {
            assert_eq!(HolderIdentity::parse(other), None, "{other}");
        }
    }

    #[test]
    fn rejects_unsafe_characters_in_any_part() {
        for part in [
            "$(id)",
            "`id`",
            "a b",
            "a\nb",
            "\u{1b}[2J",
            "..",
            "-rf",
            "A",
            "a;b",
            "a-",
        ] {
            for identity in [
                format!("{part}/db/u-1/x"),
                format!("db-0/{part}/u-1/x"),
                format!("db-0/db/{part}/x"),
                format!("db-0/db/u-1/{part}"),
            ] {
                assert_eq!(HolderIdentity::parse(&identity), None, "{identity:?}");
            }
        }
        let long = "a".repeat(254);
        assert_eq!(HolderIdentity::parse(&format!("{long}/db/u-1/x")), None);
    }

    #[test]
    fn predecessor_differs_only_in_nonce() {
        let identity = HolderIdentity::parse("db-0/db/u-1/x").expect("an identity");
        assert!(identity.is_successor_of("db-0/db/u-1/y"));
        for other in [
            "db-0/db/u-1/x",
            "db-0/db/u-2/y",
            "db-0/sidecar/u-1/y",
            "db-1/db/u-1/y",
            "db-0",
        ] {
            assert!(!identity.is_successor_of(other), "{other}");
        }
    }
}
