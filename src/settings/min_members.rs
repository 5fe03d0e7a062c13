//! Parses the `min-members` setting.

/// The number of members that the first start waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MinMembers {
    /// A fixed number.
    Count(u32),
    /// More than half of the StatefulSet's replicas.
    Majority,
    /// All of the StatefulSet's replicas.
    All,
}

impl MinMembers {
    /// Parses a positive integer, `majority` or `all`.
    pub fn parse(text: &str) -> Result<MinMembers, String> {
        match (text, text.parse()) {
            ("majority", _) => Ok(MinMembers::Majority),
            ("all", _) => Ok(MinMembers::All),
            (_, Ok(count @ 1..)) => Ok(MinMembers::Count(count)),
            _ => Err(format!(
                "invalid member count {text:?}: expected a positive integer, majority or all"
            )),
        }
    }

    /// Returns the number of members, or `None` if it depends on an unknown replica count.
    pub fn resolve(self, replicas: Option<u32>) -> Option<u32> {
        match self {
            MinMembers::Count(count) => Some(count),
            MinMembers::Majority => Some(replicas? / 2 + 1),
            MinMembers::All => replicas,
        }
    }

    /// Returns whether the number depends on the replica count.
    pub fn needs_replicas(self) -> bool {
        self.resolve(None).is_none()
    }
}
