//! Maps objects and fields to their files and lines in the manifests.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_manifests::yaml::{Data, Node};

use super::Finding;

/// An object in the manifests, with its source.
#[derive(Debug, Clone)]
pub struct SourceObject {
    /// The path of the file.
    pub file: String,
    /// The content of the file.
    pub text: Arc<[u8]>,
    /// The parsed object, with line numbers.
    pub node: Node,
}

/// All objects in the manifests.
#[derive(Debug, Clone, Default)]
pub struct Manifests {
    objects: Vec<SourceObject>,
    /// The default namespace.
    namespace: String,
    /// Object indexes by name. The last duplicate takes precedence.
    by_name: BTreeMap<String, usize>,
}

impl SourceObject {
    /// Returns the kind, such as `ConfigMap`, or an empty string.
    pub fn kind(&self) -> &str {
        self.node.text("kind").unwrap_or_default()
    }

    /// Returns the node at a JSON pointer.
    pub(super) fn at(&self, pointer: &str) -> Option<&Node> {
        self.resolve_pointer(pointer).1
    }

    /// Returns the line and node at a JSON pointer. For a missing node, the line is that of the nearest ancestor.
    fn resolve_pointer(&self, pointer: &str) -> (usize, Option<&Node>) {
        let (mut line, mut node) = (self.node.line, &self.node);
        for segment in pointer.split('/').skip(1) {
            let segment = segment.replace("~1", "/").replace("~0", "~");
            let next = match &node.data {
                Data::Map(map) => map.get(&segment).map(|entry| (entry.line, &entry.value)),
                Data::List(items) => {
                    let item = segment
                        .parse()
                        .ok()
                        .and_then(|index: usize| items.get(index));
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
    pub fn new(objects: Vec<SourceObject>, namespace: String) -> Manifests {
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
    pub fn objects(&self) -> &[SourceObject] {
        &self.objects
    }

    /// Returns the name used in findings, such as `StatefulSet shop/demo`.
    pub fn name(&self, object: &SourceObject) -> String {
        let metadata = object.node.get("metadata");
        let name = metadata.and_then(|metadata| metadata.text("name"));
        let namespace = self.namespace_of(object);
        format!("{} {namespace}/{}", object.kind(), name.unwrap_or("?"))
    }

    /// Returns the object's namespace, or the default namespace.
    pub fn namespace_of<'a>(&'a self, object: &'a SourceObject) -> &'a str {
        let metadata = object.node.get("metadata");
        let namespace = metadata.and_then(|metadata| metadata.text("namespace"));
        namespace.unwrap_or(&self.namespace)
    }

    /// Returns the last object with this name.
    pub fn find(&self, name: &str) -> Option<&SourceObject> {
        self.objects.get(*self.by_name.get(name)?)
    }

    /// Sets the file and line of each finding whose object is in the manifests.
    pub fn locate(&self, findings: &mut [Finding]) {
        for finding in findings
            .iter_mut()
            .filter(|found| found.place.file.is_none())
        {
            let Some(object) = self.find(&finding.object) else {
                continue;
            };
            let locate = &mut finding.place;
            let (line, _) = object.resolve_pointer(&locate.field);
            locate.file = Some(object.file.clone());
            locate.line = Some(match locate.line {
                Some(inner) if object.is_block(line) => line + inner,
                _ => line,
            });
        }
    }
}

/// Escapes a name as a JSON pointer segment.
pub(super) fn segment(name: &str) -> String {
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
        pointer.push_str(&segment(name));
        rest = after;
    }
    pointer
}

#[cfg(test)]
mod tests {
    use kubesup_manifests::yaml;

    use super::super::Rule;
    use super::*;

    fn manifests(text: &str) -> Manifests {
        let documents = yaml::read(text.as_bytes());
        let sources = documents.nodes.into_iter().map(|node| SourceObject {
            file: "hooks.yaml".to_owned(),
            text: text.as_bytes().into(),
            node,
        });
        Manifests::new(sources.collect(), "shop".to_owned())
    }

    fn locate(manifests: &Manifests, field: &str, line: Option<usize>) -> Option<usize> {
        let finding = Finding::violation(Rule::Template, "x").with_object("ConfigMap shop/hooks");
        let mut findings = [finding.with_field(field)];
        findings[0].place.line = line;
        manifests.locate(&mut findings);
        let [finding] = findings;
        assert_eq!(finding.place.file.as_deref(), Some("hooks.yaml"));
        finding.place.line
    }

    #[test]
    fn config_map_value_line_maps_to_file_line() {
        let manifests = manifests(
            "kind: ConfigMap\nmetadata: {name: hooks}\ndata:\n  run: |\n    #!/bin/sh\n    {{#if x}}\n  init: \"#!/bin/sh\\n{{#if x}}\"\n",
        );
        assert_eq!(locate(&manifests, "/data/run", Some(2)), Some(6));
        assert_eq!(locate(&manifests, "/data/init", Some(2)), Some(7));
        assert_eq!(locate(&manifests, "/data/run", None), Some(4));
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
            assert_eq!(locate(&manifests, field, None), Some(line), "{field}");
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
