//! Packs a member's names and addresses into a single string.
//!
//! Eight small strings would use five times the memory of their content, and every member stores the names of all other
//! members.

use serde::{Deserialize, Serialize};

/// Terminates each field. Valid names and addresses never contain this character.
const TERMINATOR: char = '\n';

/// The names and location of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Names<'a> {
    /// The primary address, in the first address family of this Pod that the Service also has.
    pub ip: &'a str,
    /// The endpoint's `hostname`. Defaults to the Pod's name, then to the address.
    pub hostname: &'a str,
    /// Whether `hostname` is the endpoint's own, which gives the endpoint a DNS record with that name.
    pub has_hostname: bool,
    /// The Pod's name (`targetRef.name`), if any.
    pub pod_name: Option<&'a str>,
    /// `nodeName`.
    pub node_name: &'a str,
    /// `zone`.
    pub zone: &'a str,
}

/// The fields of [`Names`] in order, followed by all addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedNames(Box<str>);

impl Names<'_> {
    /// Packs the names together with the member's addresses of both families.
    pub fn pack(self, addresses: &[&str]) -> PackedNames {
        let pod_name = self.pod_name.unwrap_or_default();
        let has_hostname = if self.has_hostname { "y" } else { "" };
        let names = [
            self.ip,
            self.hostname,
            has_hostname,
            pod_name,
            self.node_name,
            self.zone,
        ];
        let words = || names.iter().chain(addresses);
        let mut text = String::with_capacity(words().map(|word| word.len() + 1).sum());
        for word in words() {
            // Strip the terminator, because no API server has validated a Pod from a local manifest.
            text.extend(word.split(TERMINATOR));
            text.push(TERMINATOR);
        }
        PackedNames(text.into())
    }
}

impl PackedNames {
    /// Returns the names.
    pub fn unpack(&self) -> Names<'_> {
        self.split().0
    }

    /// Returns the addresses of both families.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.split().1
    }

    fn split(&self) -> (Names<'_>, impl Iterator<Item = &str>) {
        let mut words = self.0.split_terminator(TERMINATOR);
        let mut next = || words.next().unwrap_or_default();
        let names = Names {
            ip: next(),
            hostname: next(),
            has_hostname: !next().is_empty(),
            pod_name: Some(next()).filter(|name| !name.is_empty()),
            node_name: next(),
            zone: next(),
        };
        (names, words)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: Names<'_> = Names {
        ip: "10.0.0.1",
        hostname: "db",
        has_hostname: true,
        pod_name: Some("db-0"),
        node_name: "node",
        zone: "a",
    };

    #[test]
    fn pack_round_trips_with_missing_fields() {
        for names in [NAMES, Names::default()] {
            for addresses in [&[][..], &["10.0.0.1"], &["fd00::1", "10.0.0.1"]] {
                let packed = names.pack(addresses);
                assert_eq!(packed.unpack(), names);
                assert_eq!(packed.addresses().collect::<Vec<_>>(), addresses);
            }
        }
    }

    #[test]
    fn newline_in_name_does_not_shift_fields() {
        let hostname = "d\nb";
        assert_eq!(Names { hostname, ..NAMES }.pack(&[]).unpack(), NAMES);
    }
}
