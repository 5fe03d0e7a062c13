//! Parses Habitat package identifiers: `origin/name/version/release`.

/// The number of parts in a fully qualified identifier.
const PARTS: usize = 4;

/// A fully qualified package identifier.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, serde::Serialize, derive_more::Display,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[display("{origin}/{name}/{version}/{release}")]
pub struct Ident {
    /// The publisher of the package.
    pub origin: String,
    /// The package's name.
    pub name: String,
    /// The version of the packaged software.
    pub version: String,
    /// The build timestamp, as 14 digits.
    pub release: String,
}

impl Ident {
    /// Parses `origin/name/version/release`, or returns an error message.
    pub fn parse(text: &str) -> Result<Ident, String> {
        let parts: Vec<&str> = text.split('/').collect();
        let is_part = |part: &&str| {
            !part.is_empty()
                && **part != *".."
                && **part != *"."
                && !part.contains(|c: char| c.is_whitespace() || c.is_control())
        };
        match parts.as_slice() {
            [origin, name, version, release] if parts.iter().all(is_part) => Ok(Ident {
                origin: (*origin).to_owned(),
                name: (*name).to_owned(),
                version: (*version).to_owned(),
                release: (*release).to_owned(),
            }),
            _ => Err(format!(
                "invalid package identifier {text:?}: expected {PARTS} parts, origin/name/version/release"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_identifier_round_trips() {
        let text = "core/nginx/1.25.0/20240101000000";
        let ident = Ident::parse(text).unwrap();
        assert_eq!(ident.version, "1.25.0");
        assert_eq!(ident.to_string(), text);
    }

    #[test]
    fn rejects_malformed_identifiers() {
        for text in [
            "",
            "core",
            "core/nginx",
            "core/nginx/1.0",
            "core/nginx/1.0/",
            "core/nginx/1.0/1/2",
            "core/../1.0/1",
            "core/ng inx/1/2",
        ] {
            let error = Ident::parse(text).unwrap_err();
            assert!(error.contains("origin/name/version/release"), "{error}");
        }
    }
}
