//! Maps objects and fields to their files and lines in the manifests.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Finding;
use kubesup_manifests::yaml::{Data, Node};

/// An object in the manifests, with its source.
#[derive(Debug, Clone)]
pub struct Written {
    /// The path of the file.
    pub file: String,
    /// The content of the file.
    pub text: Arc<[u8]>,
    /// The parsed object, with line numbers.
    pub node: Node,
}

/// All objects in the manifests. Empty when checking a cluster.
#[derive(Debug, Clone, Default)]
pub struct Manifests {
    objects: Vec<Written>,
    /// The default namespace.
    namespace: String,
    /// Object indexes by name. The last duplicate takes precedence.
    by_name: BTreeMap<String, usize>,
}

impl Written {
    /// Returns the kind, such as `ConfigMap`, or an empty string.
    pub fn kind(&self) -> &str {
        self.node.text("kind").unwrap_or_default()
    }

    /// Returns the node at a JSON pointer.
    pub(super) fn at(&self, pointer: &str) -> Option<&Node> {
        self.follow(pointer).1
    }

    /// Returns the line and node at a JSON pointer. For a missing node, the line is that of the nearest ancestor.
    fn follow(&self, pointer: &str) -> (usize, Option<&Node>) {
        let (mut line, mut node) = (self.node.line, &self.node);
        for step in pointer.split('/').skip(1) {
            let step = step.replace("~1", "/").replace("~0", "~");
            let next = match &node.data {
                Data::Map(map) => map.get(&step).map(|entry| (entry.line, &entry.value)),
                Data::List(items) => {
                    let item = step.parse().ok().and_then(|index: usize| items.get(index));
                    item.map(|item| (item.line, item))
                }
                _ => None,
            };
            let Some(next) = next else {
                return (line, None);
            };
            (line, node) = next;
        }
        (line, Some(node))
    }

    /// Returns whether this line starts a literal block scalar (`|`).
    fn is_block(&self, line: usize) -> bool {
        let mut lines = self.text.split(|byte| *byte == b'\n');
        let line = lines.nth(line.saturating_sub(1)).unwrap_or_default();
        let last = line.trim_ascii_end().rsplit(|byte| *byte == b' ').next();
        last.is_some_and(|last| last.starts_with(b"|"))
    }
}

impl Manifests {
    /// Indexes the objects, which must be in read order. `namespace` is the default namespace.
    pub fn new(objects: Vec<Written>, namespace: String) -> Manifests {
        let mut manifests = Manifests {
            objects,
            namespace,
            by_name: BTreeMap::new(),
        };
        let objects = manifests.objects.iter().enumerate();
        manifests.by_name = objects
            .map(|(index, object)| (manifests.name(object), index))
            .collect();
        manifests
    }

    /// Returns the objects in read order.
    pub fn objects(&self) -> &[Written] {
        &self.objects
    }

    /// Returns the name used in findings, such as `StatefulSet shop/demo`.
    pub fn name(&self, object: &Written) -> String {
        let metadata = object.node.get("metadata");
        let name = metadata.and_then(|metadata| metadata.text("name"));
        let namespace = self.namespace_of(object);
        format!("{} {namespace}/{}", object.kind(), name.unwrap_or("?"))
    }

    /// Returns the object's namespace, or the default namespace.
    pub fn namespace_of<'a>(&'a self, object: &'a Written) -> &'a str {
        let metadata = object.node.get("metadata");
        let namespace = metadata.and_then(|metadata| metadata.text("namespace"));
        namespace.unwrap_or(&self.namespace)
    }

    /// Returns the last object with this name.
    pub(super) fn find(&self, name: &str) -> Option<&Written> {
        self.objects.get(*self.by_name.get(name)?)
    }

    /// Sets the file and line of each finding whose object is in the manifests.
    pub fn place(&self, findings: &mut [Finding]) {
        for finding in findings
            .iter_mut()
            .filter(|found| found.place.file.is_none())
        {
            let Some(object) = self.find(&finding.object) else {
                continue;
            };
            let place = &mut finding.place;
            let (line, _) = object.follow(&place.field);
            place.file = Some(object.file.clone());
            place.line = Some(match place.line {
                Some(inner) if object.is_block(line) => line + inner,
                _ => line,
            });
        }
    }
}

/// Escapes a name as a JSON pointer segment.
pub(super) fn step(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

/// Converts a field path such as `spec.ports[0].name` to a JSON pointer. Keys that contain dots are in brackets.
pub fn pointer(field: &str) -> String {
    let mut pointer = String::new();
    let mut rest = field;
    while !rest.is_empty() {
        let (name, after) = if let Some(inner) = rest.strip_prefix('[') {
            inner.split_once(']').unwrap_or((inner, ""))
        } else {
            let name = rest.strip_prefix('.').unwrap_or(rest);
            name.split_at(name.find(['.', '[']).unwrap_or(name.len()))
        };
        pointer.push('/');
        pointer.push_str(&step(name));
        rest = after;
    }
    pointer
}

#[cfg(test)]
mod tests {
    use super::super::Rule;
    use super::*;
    use kubesup_manifests::yaml;

    fn manifests(text: &str) -> Manifests {
        let documents = yaml::read(text.as_bytes());
        let written = documents.nodes.into_iter().map(|node| Written {
            file: "hooks.yaml".to_owned(),
            text: text.as_bytes().into(),
            node,
        });
        Manifests::new(written.collect(), "shop".to_owned())
    }

    fn place(manifests: &Manifests, field: &str, line: Option<usize>) -> Option<usize> {
        let finding = Finding::bad(Rule::Template, "x").of("ConfigMap shop/hooks");
        let mut findings = [finding.at(field)];
        findings[0].place.line = line;
        manifests.place(&mut findings);
        let [finding] = findings;
        assert_eq!(finding.place.file.as_deref(), Some("hooks.yaml"));
        finding.place.line
    }

    #[test]
    fn config_map_value_line_maps_to_file_line() {
        let manifests = manifests(
            "kind: ConfigMap\nmetadata: {name: hooks}\ndata:\n  run: |\n    #!/bin/sh\n    {{#if x}}\n  init: \"#!/bin/sh\\n{{#if x}}\"\n",
        );
        assert_eq!(place(&manifests, "/data/run", Some(2)), Some(6));
        assert_eq!(place(&manifests, "/data/init", Some(2)), Some(7));
        assert_eq!(place(&manifests, "/data/run", None), Some(4));
    }

    #[test]
    fn missing_field_uses_ancestor_line() {
        let manifests = manifests(
            "kind: Pod\n---\n# a comment\nkind: ConfigMap\nmetadata:\n  name: hooks\n  annotations:\n    a/b: x\nlist:\n- a: 1\n  b: 2\n- c: 3\n",
        );
        for (field, line) in [
            ("", 4),
            ("/gone", 4),
            ("/metadata/annotations/a~1b", 8),
            ("/metadata/annotations/gone", 7),
            ("/list/0/b", 11),
            ("/list/1", 12),
            ("/list/2", 9),
        ] {
            assert_eq!(place(&manifests, field, None), Some(line), "{field}");
        }
    }

    #[test]
    fn converts_field_path_to_json_pointer() {
        for (field, expected) in [
            ("", ""),
            ("datas", "/datas"),
            ("spec.ports[0].name", "/spec/ports/0/name"),
            (
                "metadata.annotations[a.b/c].d",
                "/metadata/annotations/a.b~1c/d",
            ),
        ] {
            assert_eq!(pointer(field), expected);
        }
    }
}
