//! Parses binds in the format `NAME:[NAMESPACE/]SERVICE[.GROUP][@ORG][:address]`.

use super::lease_name;
use crate::names::is_label;

/// The suffix of a bind that names the Service's address. A Habitat service group cannot contain a colon.
const ADDRESS_SUFFIX: &str = ":address";

/// A dependency on another service, under a name that the package defines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bind {
    /// The bind's name in templates: `bind.NAME`.
    pub name: String,
    /// The Service's namespace, or `None` for this Pod's namespace.
    pub namespace: Option<String>,
    /// The Service.
    pub service: String,
    /// The service group name. Defaults to `default`.
    pub group: String,
    /// The Habitat organization.
    pub org: Option<String>,
    /// Whether the bind names the Service's own address instead of its endpoints.
    pub is_address: bool,
}

impl Bind {
    /// Parses a bind. The error identifies the invalid part.
    pub fn parse(text: &str) -> Result<Bind, String> {
        let syntax_error = || {
            format!(
                "invalid bind {text:?}: expected NAME:SERVICE, NAME:NAMESPACE/SERVICE, NAME:SERVICE.GROUP or \
                 NAME:SERVICE{ADDRESS_SUFFIX}"
            )
        };
        let (name, target) = text.split_once(':').ok_or_else(syntax_error)?;
        let (target, is_address) = match target.strip_suffix(ADDRESS_SUFFIX) {
            Some(target) => (target, true),
            None => (target, false),
        };
        if target.contains(':') {
            return Err(syntax_error());
        }
        let (target, org) = match target.split_once('@') {
            Some((target, org)) => (target, Some(org)),
            None => (target, None),
        };
        let (namespace, target) = match target.split_once('/') {
            Some((namespace, target)) => (Some(namespace), target),
            None => (None, target),
        };
        let (service, group) = target.split_once('.').unwrap_or((target, "default"));
        if !is_word(name) {
            return Err(format!("{text:?}: invalid bind name {name:?}"));
        }
        if let Some(namespace) = namespace.filter(|namespace| !is_label(namespace)) {
            return Err(format!("{text:?}: invalid namespace {namespace:?}"));
        }
        if !is_label(service) {
            return Err(format!("{text:?}: invalid Service name {service:?}"));
        }
        if let Some(invalid) = [Some(group), org]
            .into_iter()
            .flatten()
            .find(|word| !is_word(word))
        {
            return Err(format!(
                "{text:?}: invalid group or organization {invalid:?}"
            ));
        }
        Ok(Bind {
            name: name.to_owned(),
            namespace: namespace.map(str::to_owned),
            service: service.to_owned(),
            group: group.to_owned(),
            org: org.map(str::to_owned),
            is_address,
        })
    }

    /// Returns the name of the bound group's Lease.
    pub fn lease(&self) -> String {
        lease_name(&self.service, &self.group)
    }

    /// Returns the name of the bound group, `service.group[@org][:address]`.
    pub fn service_group(&self) -> String {
        let org = self.org.as_deref().map(|org| format!("@{org}"));
        let suffix = if self.is_address { ADDRESS_SUFFIX } else { "" };
        format!(
            "{}.{}{}{suffix}",
            self.service,
            self.group,
            org.unwrap_or_default()
        )
    }
}

fn is_word(text: &str) -> bool {
    !text.is_empty()
        && !text.contains(['#', '@', '.', '/', ',', ':'])
        && !text.contains(char::is_whitespace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_bind_with_optional_parts() {
        for (text, formatted, namespace, org) in [
            ("db:postgres", "db:postgres.default", None, None),
            (
                "db:postgres:address",
                "db:postgres.default:address",
                None,
                None,
            ),
            ("db:postgres.blue", "db:postgres.blue", None, None),
            (
                "db:data/postgres",
                "db:data/postgres.default",
                Some("data"),
                None,
            ),
            (
                "db:data/postgres.blue",
                "db:data/postgres.blue",
                Some("data"),
                None,
            ),
            (
                "my_db:postgres.default@acme",
                "my_db:postgres.default@acme",
                None,
                Some("acme"),
            ),
        ] {
            let bind = Bind::parse(text).expect("a bind");
            let prefix = namespace.map_or_default(|it| format!("{it}/"));
            let parsed = format!("{}:{prefix}{}", bind.name, bind.service_group());
            assert_eq!(parsed, formatted);
            assert_eq!(bind.namespace.as_deref(), namespace, "{text}");
            assert_eq!(bind.org.as_deref(), org, "{text}");
            assert_eq!(bind.service, "postgres", "{text}");
        }
    }

    #[test]
    fn error_identifies_invalid_part() {
        for (text, reason) in [
            (
                "postgres",
                "invalid bind \"postgres\": expected NAME:SERVICE",
            ),
            ("", "invalid bind \"\": expected"),
            ("a:b:c", "invalid bind \"a:b:c\": expected"),
            (":postgres", "invalid bind name \"\""),
            ("d.b:postgres", "invalid bind name \"d.b\""),
            ("db:", "invalid Service name \"\""),
            ("db:Postgres", "invalid Service name \"Postgres\""),
            ("db:-x", "invalid Service name \"-x\""),
            ("db:/x", "invalid namespace \"\""),
            ("db:a/b/c", "invalid Service name \"b/c\""),
            ("db:x.", "invalid group or organization \"\""),
            ("db:x.a.b", "invalid group or organization \"a.b\""),
            ("db:x.a@", "invalid group or organization \"\""),
        ] {
            let error = Bind::parse(text).expect_err("an error");
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
