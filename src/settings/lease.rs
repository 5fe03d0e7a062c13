//! Defines the name of a group's Lease and the `role-label` setting.

/// Returns the name of a group's Lease.
pub fn lease_name(service: &str, group: &str) -> String {
    format!("kubesup.{service}.{group}")
}

/// Returns whether `lease` belongs to a different group of the same Service as `own`. Service names cannot contain
/// dots.
pub fn is_of_other_group(lease: &str, own: &str) -> bool {
    lease != own
        && lease
            .split_inclusive('.')
            .take(2)
            .eq(own.split_inclusive('.').take(2))
}

/// Whether kubesup manages this Pod's `kubesup.dev/role` label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RoleLabel {
    /// kubesup does not modify the label.
    #[default]
    Unmanaged,
    /// kubesup sets the label to `leader` or `follower`.
    Managed,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_group_has_same_service_and_different_name() {
        let own = "kubesup.demo.blue";
        assert!(is_of_other_group("kubesup.demo.green", own));
        for name in [own, "kubesup.demo", "kubesup.demo2.green", "x.demo.green"] {
            assert!(!is_of_other_group(name, own), "{name}");
        }
    }

    #[test]
    fn lease_name_combines_service_and_group() {
        assert_eq!(lease_name("demo", "default"), "kubesup.demo.default");
    }
}
