//! Owns how the names and addresses of a member are kept: in one text, since eight small ones weigh five times their letters, and each of a
//! thousand members has all the others'. Never checks their form.

use serde::{Deserialize, Serialize};

/// Ends each of them. No name and no address has it.
const END: char = '\n';

/// What a member is called, and where it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Names<'a> {
    /// The address: of both families the first of the own Pod's that the Service has.
    pub ip: &'a str,
    /// The endpoint's `hostname`, else the Pod's name, else the address.
    pub hostname: &'a str,
    /// The Pod's name (`targetRef.name`), if there is one.
    pub pod_name: Option<&'a str>,
    /// `nodeName`.
    pub node_name: &'a str,
    /// `zone`.
    pub zone: &'a str,
}

/// [`Names`] in the order of its fields, and then all addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedNames(Box<str>);

impl Names<'_> {
    /// Together with the member's addresses, both families.
    pub fn pack(self, addresses: &[&str]) -> PackedNames {
        let pod_name = self.pod_name.unwrap_or_default();
        let names = [self.ip, self.hostname, pod_name, self.node_name, self.zone];
        let words = || names.iter().chain(addresses);
        let mut text = String::with_capacity(words().map(|word| word.len() + 1).sum());
        for word in words() {
            // The own Pod of a manifest has passed no API server.
            text.extend(word.split(END));
            text.push(END);
        }
        PackedNames(text.into())
    }
}

impl PackedNames {
    /// The names.
    pub fn unpack(&self) -> Names<'_> {
        self.split().0
    }

    /// All addresses, both families.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.split().1
    }

    fn split(&self) -> (Names<'_>, impl Iterator<Item = &str>) {
        let mut words = self.0.split_terminator(END);
        let mut next = || words.next().unwrap_or_default();
        let names = Names {
            ip: next(),
            hostname: next(),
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
        pod_name: Some("db-0"),
        node_name: "node",
        zone: "a",
    };

    #[test]
    fn what_is_packed_comes_back_whatever_is_missing() {
        for names in [NAMES, Names::default()] {
            for addresses in [&[][..], &["10.0.0.1"], &["fd00::1", "10.0.0.1"]] {
                let packed = names.pack(addresses);
                assert_eq!(packed.unpack(), names);
                assert_eq!(packed.addresses().collect::<Vec<_>>(), addresses);
            }
        }
    }

    #[test]
    fn no_name_takes_the_place_of_another() {
        let hostname = "d\nb";
        assert_eq!(Names { hostname, ..NAMES }.pack(&[]).unpack(), NAMES);
    }
}
