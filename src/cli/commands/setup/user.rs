//! Classifies the user of a container.

use serde::Serialize;

/// The kind of user that runs kubesup and starts the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum User {
    Root,
    /// An ID other than 0. Only this kind satisfies `runAsNonRoot`.
    Numeric,
    /// A name other than root.
    Named,
    /// The user of an image that no tool could read.
    Unknown,
}

impl User {
    /// Classifies `USER[:GROUP]`.
    pub fn parse(text: &str) -> User {
        let user = text.split_once(':').map_or(text, |(user, _)| user);
        match (user, user.parse::<u32>()) {
            ("" | "root", _) | (_, Ok(0)) => User::Root,
            (_, Ok(_)) => User::Numeric,
            (_, Err(_)) => User::Named,
        }
    }
}
