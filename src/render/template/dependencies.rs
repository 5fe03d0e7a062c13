//! Determines which context values a template can read. The result can include unread values, but never omits a read
//! value.
//!
//! Inside `each` and `with`, paths are relative to the block's argument, which counts as fully read. Paths can also
//! leave the block (`../`, `@root`), so each path is also resolved from the root.

use std::collections::{BTreeMap, BTreeSet};

use handlebars::template::{HelperTemplate, Parameter, TemplateElement};
use handlebars::{Path, PathSeg, Template};
use serde_json::Value;

/// Block helpers that use their parameter as the context of their block.
const ENTERING: &[&str] = &["with", "each", "eachAlive", "eachReady"];

/// The keys from the root of the context to a value.
pub(super) type Keys = Vec<String>;

/// The value that `this` refers to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum This {
    Context,
    /// The argument of a block, or part of that argument.
    BlockArgument,
}

/// The large context trees that a set of templates can read. The other trees are not built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reach {
    /// `svc`, with its members.
    pub svc: bool,
    /// `kube`, with its endpoints.
    pub kube: bool,
    /// The part of `bind` that is read.
    pub bind: Bound,
    /// The fields of `kube` that are built on request.
    pub named: NamedFields,
    /// The values that come from the EndpointSlices of the peer Service.
    pub peers: PeerUse,
}

/// The values that templates can read from the EndpointSlices of the peer Service, in order of increasing precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum PeerUse {
    /// No value.
    #[default]
    Nothing,
    /// `kube.pod.zone`, which needs the slices only if the Pod has no zone label.
    Zone,
    /// `svc.members`, `svc.first`, `kube.endpoints`, or the Service's ports in `svc.me.cfg`.
    Members,
}

impl PeerUse {
    /// Returns the use of a path from the root of the context. A path reads every value below it.
    fn of(keys: &Keys) -> PeerUse {
        let overlaps = |value: &[&str]| value.iter().zip(keys).all(|(a, b)| a == b);
        let members: [&[&str]; 4] = [
            &["svc", "members"],
            &["svc", "first"],
            &["svc", "me", "cfg"],
            &["kube", "endpoints"],
        ];
        if members.into_iter().any(overlaps) {
            PeerUse::Members
        } else if overlaps(&["kube", "pod", "zone"]) {
            PeerUse::Zone
        } else {
            PeerUse::Nothing
        }
    }
}

/// The fields of `kube` that exist only if a template names them. A template that prints the whole context therefore
/// exposes no Secret and needs no further permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NamedFields {
    /// `kube.env`.
    pub env: bool,
    /// `kube.files`.
    pub files: bool,
    /// `kube.replicas` and `kube.first_ordinal`, which both come from the StatefulSet.
    pub replicas: bool,
}

/// The part of `bind` that templates can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// No bind.
    Nothing,
    /// The members.
    Members,
    /// The members, `leader` and `first`.
    Leaders,
}

/// The Pods of a bind that a file names, in order of increasing precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BindUse {
    /// The leader if the group elects one, and otherwise any member.
    First,
    Members,
    /// The leader, possibly by searching the members.
    Leader,
}

/// The values that a set of templates can read.
#[derive(Debug)]
pub(super) struct Reads {
    pub(super) reach: Reach,
    pub(super) cfg_paths: Vec<Keys>,
    /// Each bind and `cfg` key that a template names. This omits a member that is passed to a partial or to `lookup`.
    pub(super) exports: BTreeSet<(String, String)>,
    /// The use of each bind, by file and bind. This omits a bind that a template uses only as a whole.
    pub(super) bind_uses: BTreeMap<(String, String), BindUse>,
}

/// Returns the values that `templates` can read. They must include every partial.
pub(super) fn analyze<'a>(templates: impl Iterator<Item = (String, &'a Template)>) -> Reads {
    let mut collector = Collector::default();
    for (file, template) in templates {
        collector.file = file;
        collector.body(template, This::Context);
    }
    Reads {
        reach: Reach::of(&collector),
        cfg_paths: collector.cfg_paths(),
        exports: collector.exports,
        bind_uses: collector.bind_uses,
    }
}

impl Reach {
    fn of(collector: &Collector) -> Reach {
        let reads_all = collector.reads_all;
        let reads = |tree| {
            reads_all
                || collector
                    .paths
                    .iter()
                    .any(|keys| keys.first().is_some_and(|key| key == tree))
        };
        // The key can be in another path than `bind`, as in `{{#with bind.db}}{{leader.sys.ip}}`.
        let mut keys = collector.paths.iter().flatten();
        let leaders = reads_all
            || collector.has_unnamed_keys
            || keys.any(|key| key == "leader" || key == "first");
        let peers = if reads_all {
            PeerUse::Members
        } else {
            let uses = collector.paths.iter().map(PeerUse::of);
            uses.max().unwrap_or_default()
        };
        Reach {
            peers,
            svc: reads("svc"),
            kube: reads("kube"),
            bind: match (reads("bind"), leaders) {
                (false, _) => Bound::Nothing,
                (true, false) => Bound::Members,
                (true, true) => Bound::Leaders,
            },
            named: NamedFields {
                env: collector.names_kube_field("env"),
                files: collector.names_kube_field("files"),
                replicas: collector.names_kube_field("replicas")
                    || collector.names_kube_field("first_ordinal"),
            },
        }
    }
}

/// The reads found so far.
#[derive(Default)]
struct Collector {
    paths: BTreeSet<Keys>,
    /// Whether a template can read the whole context.
    reads_all: bool,
    /// Whether `this` or `lookup` can read keys below `paths` without naming them.
    has_unnamed_keys: bool,
    /// The bind that the current helper or an enclosing block refers to.
    bind: Option<String>,
    exports: BTreeSet<(String, String)>,
    /// The rendered path of the current template.
    file: String,
    bind_uses: BTreeMap<(String, String), BindUse>,
}

impl Collector {
    fn cfg_paths(&self) -> Vec<Keys> {
        if self.reads_all {
            return vec![Keys::new()];
        }
        let paths = self.paths.iter().filter_map(|keys| keys.split_first());
        paths
            .filter(|(root, _)| *root == "cfg")
            .map(|(_, keys)| keys.to_vec())
            .collect()
    }

    /// Returns whether a template names `kube.FIELD`, directly or as in `{{#with kube}}{{FIELD}}`.
    fn names_kube_field(&self, field: &str) -> bool {
        let enters = self.paths.contains(&vec!["kube".to_owned()]);
        self.paths.iter().any(|keys| match keys.as_slice() {
            [root, key, ..] if root == "kube" => key == field,
            [root, ..] if root == "cfg" || root == "pkg" => false,
            keys => enters && keys.iter().any(|key| key == field),
        })
    }

    fn body(&mut self, template: &Template, this: This) {
        for element in &template.elements {
            let outer_bind = self.bind.clone();
            self.element(element, this);
            self.bind = outer_bind;
        }
    }

    fn element(&mut self, element: &TemplateElement, this: This) {
        match element {
            TemplateElement::RawString(_) | TemplateElement::Comment(_) => {}
            TemplateElement::Expression(helper)
            | TemplateElement::HtmlExpression(helper)
            | TemplateElement::HelperBlock(helper) => self.helper(helper, this),
            TemplateElement::PartialExpression(partial)
            | TemplateElement::PartialBlock(partial)
            | TemplateElement::DecoratorBlock(partial) => {
                for parameter in partial.params.iter().chain(partial.hash.values()) {
                    self.parameter(parameter, this);
                }
                if let Some(body) = &partial.template {
                    self.body(body, This::Context);
                }
            }
            _ => self.reads_all = true,
        }
    }

    fn helper(&mut self, helper: &HelperTemplate, this: This) {
        if helper.name.as_name().is_none() {
            self.reads_all = true;
        }
        let name = helper.name.as_name().unwrap_or_default();
        if name == "lookup" {
            self.has_unnamed_keys = true;
        }
        // `{{lookup kube "env"}}` names `kube.env`.
        if let ("lookup", [table, Parameter::Literal(Value::String(key))]) = (name, &*helper.params)
            && table.as_name() == Some("kube")
        {
            self.paths.insert(vec!["kube".to_owned(), key.clone()]);
        }
        let outer_bind = self.bind.clone();
        // A name without arguments is a value, unless a helper has that name.
        let has_no_arguments = helper.params.is_empty() && helper.hash.is_empty();
        let value = has_no_arguments.then_some(&helper.name);
        for parameter in helper
            .params
            .iter()
            .chain(helper.hash.values())
            .chain(value)
        {
            self.parameter(parameter, this);
        }
        if let Some(body) = &helper.template {
            let enters = ENTERING.contains(&name);
            if !enters {
                self.bind.clone_from(&outer_bind);
            }
            self.body(body, if enters { This::BlockArgument } else { this });
        }
        if let Some(body) = &helper.inverse {
            self.body(body, this);
        }
    }

    fn parameter(&mut self, parameter: &Parameter, this: This) {
        match parameter {
            Parameter::Literal(_) | Parameter::Path(Path::Local(_)) => {}
            Parameter::Path(Path::Relative((steps, _))) => self.path(steps, this),
            Parameter::Subexpression(inner) => self.element(inner.as_element(), this),
            Parameter::Name(name) => {
                self.paths.insert(vec![name.clone()]);
            }
            _ => self.reads_all = true,
        }
    }

    fn record_bind_use(&mut self, keys: &[&str]) {
        let (bind, used) = match (keys, self.bind.as_deref()) {
            (["kube", "binds", bind, ..], _) => (*bind, BindUse::Members),
            (["cfg" | "kube", ..], _) => return,
            (_, Some(bind)) if keys.contains(&"leader") => (bind, BindUse::Leader),
            (_, Some(bind)) if keys.contains(&"members") => (bind, BindUse::Members),
            (_, Some(bind)) if keys.contains(&"first") => (bind, BindUse::First),
            _ => return,
        };
        let entry = self.bind_uses.entry((self.file.clone(), bind.to_owned()));
        let known = entry.or_insert(used);
        *known = used.max(*known);
    }

    fn path(&mut self, steps: &[PathSeg], this: This) {
        if steps.is_empty() && this == This::BlockArgument {
            self.has_unnamed_keys = true;
            return;
        }
        let keys = keys(steps);
        match *keys {
            ["bind", name, ..] => self.bind = Some(name.to_owned()),
            ["svc", ..] => self.bind = None,
            _ => {}
        }
        self.record_bind_use(&keys);
        let is_relative = this == This::BlockArgument && keys.len() == steps.len();
        if let [member @ .., "cfg", key] = keys.as_slice()
            && (is_relative || !member.is_empty())
            && let Some(bind) = &self.bind
        {
            self.exports.insert((bind.clone(), (*key).to_owned()));
        }
        if keys.is_empty() {
            self.reads_all = true;
        } else {
            self.paths
                .insert(keys.into_iter().map(str::to_owned).collect());
        }
    }
}

/// Returns the keys of a path, without `../` and `@root`.
pub(super) fn keys(steps: &[PathSeg]) -> Vec<&str> {
    let keys = steps.iter().filter_map(|step| match step {
        PathSeg::Named(key) => Some(key.as_str()),
        _ => None,
    });
    keys.collect()
}
