//! Owns the way through an object that may lack any part of it. Never judges.

use super::names::Against;
use kubesup_manifests::yaml::{Data, Node};

/// Fields as a person reads them, each with why it is refused.
pub(super) type Refusals = Vec<(String, String)>;

/// A value of an object, or the place where it would be. What is empty is not there, as in an API server.
#[derive(Debug, Clone)]
pub(super) struct At<'n> {
    /// `spec.template.spec.containers[0].name`.
    pub(super) field: String,
    node: Option<&'n Node>,
}

impl<'n> At<'n> {
    pub(super) fn root(node: &'n Node) -> At<'n> {
        At {
            field: String::new(),
            node: Some(node),
        }
    }

    pub(super) fn get(&self, name: &str) -> At<'n> {
        let node = self.node.and_then(|node| node.get(name));
        At {
            field: self.below(name),
            node: node.filter(|node| node.data != Data::Null),
        }
    }

    fn below(&self, name: &str) -> String {
        match (self.field.as_str(), name.contains(['.', '/', ' '])) {
            (_, true) => format!("{}[{name}]", self.field),
            ("", false) => name.to_owned(),
            (_, false) => format!("{}.{name}", self.field),
        }
    }

    pub(super) fn items(&self) -> Vec<At<'n>> {
        let Some(Data::List(items)) = self.node.map(|node| &node.data) else {
            return Vec::new();
        };
        let items = items.iter().enumerate();
        let at = |(index, node)| At {
            field: format!("{}[{index}]", self.field),
            node: Some(node),
        };
        items.map(at).collect()
    }

    /// Of a map, by name.
    pub(super) fn entries(&self) -> Vec<(&'n str, At<'n>)> {
        let Some(Data::Map(map)) = self.node.map(|node| &node.data) else {
            return Vec::new();
        };
        let names = map.keys();
        names.map(|name| (name.as_str(), self.get(name))).collect()
    }

    /// Empty without one.
    pub(super) fn text(&self) -> &'n str {
        match self.node.map(|node| &node.data) {
            Some(Data::Text(text)) => text,
            _ => "",
        }
    }

    pub(super) fn number(&self) -> Option<i64> {
        match self.node.map(|node| &node.data) {
            Some(Data::Integer(value)) => Some(*value),
            _ => None,
        }
    }

    /// Nothing, or nothing in it.
    pub(super) fn is_empty(&self) -> bool {
        self.items().is_empty() && self.entries().is_empty()
    }

    pub(super) fn is_true(&self) -> bool {
        matches!(self.node.map(|node| &node.data), Some(Data::Bool(true)))
    }

    pub(super) fn is_there(&self) -> bool {
        self.node.is_some()
    }

    pub(super) fn refuse(&self, reason: impl Into<String>, found: &mut Refusals) {
        found.push((self.field.clone(), reason.into()));
    }

    /// Refuses a text that is missing, or that this has something against.
    pub(super) fn needs(&self, against: Against, found: &mut Refusals) {
        if self.text().is_empty() {
            self.refuse("it is missing", found);
        } else {
            self.may(against, found);
        }
    }

    /// Refuses a text that is there and that this has something against.
    pub(super) fn may(&self, against: Against, found: &mut Refusals) {
        if self.text().is_empty() {
            return;
        }
        if let Some(reason) = against(self.text()) {
            self.refuse(format!("{:?} {reason}", self.text()), found);
        }
    }

    /// Refuses a text that is none of these; without one the server has its own.
    pub(super) fn one_of(&self, known: &[&str], found: &mut Refusals) {
        if !self.text().is_empty() && !known.contains(&self.text()) {
            let known = known.join(", ");
            self.refuse(format!("{:?} is none of {known}", self.text()), found);
        }
    }
}
