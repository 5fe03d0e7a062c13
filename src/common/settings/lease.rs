//! Owns the Lease's name, and whether the own Pod says who leads. Its times are the election's.

/// The Lease of a group: the one place that spells its name.
pub fn lease_name(service: &str, group: &str) -> String {
    format!("kubesup.{service}.{group}")
}

/// Whether a Lease is of the same Service as the `own` one, and of another group. A Service's name has no dot.
pub fn is_of_other_group(lease: &str, own: &str) -> bool {
    lease != own
        && lease
            .split_inclusive('.')
            .take(2)
            .eq(own.split_inclusive('.').take(2))
}

/// Whether the own Pod's label `kubesup.dev/role` says who leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RoleLabel {
    /// It is left alone.
    #[default]
    Unkept,
    /// It is kept at `leader` or `follower`.
    Kept,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_group_has_the_same_service_and_another_name() {
        let own = "kubesup.demo.blue";
        assert!(is_of_other_group("kubesup.demo.green", own));
        for name in [own, "kubesup.demo", "kubesup.demo2.green", "x.demo.green"] {
            assert!(!is_of_other_group(name, own), "{name}");
        }
    }

    #[test]
    fn the_lease_of_a_group_has_its_name_from_service_and_group() {
        assert_eq!(lease_name("demo", "default"), "kubesup.demo.default");
    }
}
