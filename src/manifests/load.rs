//! Parses manifest files into objects, following the rules of `kubectl apply`, and collects all errors.

use std::sync::Arc;

use super::error::{Fault, LoadError};
use super::files::{Files, Text};
use super::objects::Objects;
use super::pod::{self, Wish};
use super::typed::Misfit;
use crate::yaml::{self, Data, Node};

/// The manifests to load and the criteria for selecting the Pod.
#[derive(Debug, Clone, Default)]
pub struct Given {
    /// The manifest files.
    pub files: Files,
    /// The criteria for selecting the Pod.
    pub wish: Wish,
}

/// An object with its source.
#[derive(Debug, Clone)]
pub struct Document {
    /// The path of the file.
    pub file: String,
    /// The content of the file.
    pub text: Arc<[u8]>,
    /// The parsed object, with line numbers.
    pub node: Node,
    /// Errors that do not prevent parsing, but that strict API server validation would report.
    pub refused: Vec<Misfit>,
}

/// The objects and errors in the manifests, for commands that continue after an error.
#[derive(Debug, Default)]
pub struct Survey {
    /// The valid objects of all namespaces, with no Pod selected.
    pub objects: Objects,
    /// The source of every object, including kinds that kubesup ignores.
    pub documents: Vec<Document>,
    /// The load errors.
    pub errors: Vec<LoadError>,
}

/// Reads the objects of all namespaces without selecting a Pod.
pub fn read(given: &Given) -> Result<Objects, Vec<LoadError>> {
    let (taken, errors) = take(given, None);
    if errors.is_empty() {
        Ok(taken.objects)
    } else {
        Err(errors)
    }
}

/// Reads all manifests and continues after errors.
pub fn survey(given: &Given) -> Survey {
    let (taken, errors) = take(given, Some(Vec::new()));
    Survey {
        objects: taken.objects,
        documents: taken.documents.unwrap_or_default(),
        errors,
    }
}

/// The results collected so far.
struct Taken {
    objects: Objects,
    faults: Vec<Fault>,
    /// `None` if the caller does not need the sources.
    documents: Option<Vec<Document>>,
}

fn take(given: &Given, documents: Option<Vec<Document>>) -> (Taken, Vec<LoadError>) {
    let (texts, mut errors) = given.files.read();
    let mut taken = Taken {
        objects: Objects::default(),
        faults: Vec::new(),
        documents,
    };
    for text in &texts {
        file(text, &mut taken);
    }
    let empty = texts.iter().find(|text| text.bytes.is_empty());
    taken.objects.empty = empty.map(|text| text.name.clone());
    let faults = std::mem::take(&mut taken.faults);
    errors.extend(faults.into_iter().map(LoadError::Refused));
    taken.objects.complete(given.wish.namespace.as_deref());
    (taken, errors)
}

/// Reads the manifests, selects the Pod, and keeps the objects that the Pod can use.
pub fn load(given: &Given) -> Result<Objects, Vec<LoadError>> {
    let objects = read(given)?;
    let own = pod::own(&objects, &given.wish).map_err(|error| vec![error])?;
    Ok(objects.seen_from(own))
}

/// Returns the objects to use without manifests: a synthetic Pod named after the host.
pub fn none(wish: &Wish) -> Objects {
    let objects = Objects::default();
    match pod::own(&objects, wish) {
        Ok(own) => objects.seen_from(own),
        Err(_) => objects,
    }
}

/// Files that often appear next to manifests but are not manifests.
const OTHERS: [&str; 7] = [
    "kustomization.yaml",
    "kustomization.yml",
    "values.yaml",
    "values.schema.json",
    "Chart.yaml",
    "package.json",
    "package-lock.json",
];

fn file(text: &Text, taken: &mut Taken) {
    let file = text.name.rsplit('/').next().unwrap_or_default();
    if text.is_found && OTHERS.contains(&file) {
        let note = passed_over(&text.name, file);
        taken.objects.notes.push(note);
        return;
    }
    let documents = yaml::read(&text.bytes);
    // Skip unrelated files, such as tool settings and test data.
    let is_object = |node: &Node| {
        let parts = ["apiVersion", "kind", "metadata"];
        parts.iter().any(|part| node.get(part).is_some())
    };
    if text.is_found
        && documents.faults.is_empty()
        && !documents.nodes.is_empty()
        && !documents.nodes.iter().any(is_object)
    {
        let note = passed_over(&text.name, "");
        taken.objects.notes.push(note);
        return;
    }
    let is_template = text.bytes.windows(2).any(|two| two == b"{{");
    for fault in documents.faults {
        let hint = if is_template {
            "; if this is a Helm template, run helm template CHART | kubesup … -f -"
        } else {
            ""
        };
        taken.faults.push(Fault {
            file: text.name.clone(),
            object: None,
            misfit: Misfit {
                line: fault.line,
                field: String::new(),
                reason: format!("{}{hint}", fault.reason),
            },
        });
    }
    for node in documents.nodes {
        object(text, node, taken);
    }
}

fn passed_over(path: &str, file: &str) -> String {
    if file.starts_with("kustomization") {
        let folder = path.strip_suffix(file).unwrap_or_default();
        return format!("skipped {path}: use -k {folder} to build the kustomization");
    }
    format!("skipped {path}: no Kubernetes objects")
}

fn object(file: &Text, node: Node, taken: &mut Taken) {
    let place = name(&node);
    let fault = |misfit| Fault {
        file: file.name.clone(),
        object: place.clone(),
        misfit,
    };
    let Some(kind) = node.text("kind") else {
        let reason = match &node.data {
            Data::Map(_) => "kind is missing".to_owned(),
            other => format!("expected an object, found {}", other.kind()),
        };
        taken.faults.push(fault(Misfit {
            line: node.line,
            field: String::new(),
            reason,
        }));
        return;
    };
    if let Some(items) = node.get("items") {
        let Data::List(items) = &items.data else {
            return;
        };
        // The items of a typed list such as `PodList` may omit their kind.
        let of_list = kind.strip_suffix("List").filter(|kind| !kind.is_empty());
        for item in items {
            let mut item = item.clone();
            if let (Some(kind), Data::Map(map)) = (of_list, &mut item.data)
                && !map.contains_key("kind")
                && !map.contains_key("apiVersion")
            {
                map.insert("kind".to_owned(), text(node.line, kind));
                let version = node.text("apiVersion").unwrap_or_default();
                map.insert("apiVersion".to_owned(), text(node.line, version));
            }
            object(file, item, taken);
        }
        return;
    }
    let mut refused = Vec::new();
    let written = taken.documents.is_some().then(|| node.clone());
    if let Err(misfit) = taken.objects.add(node, &mut refused) {
        taken.faults.push(fault(misfit));
    }
    if let (Some(documents), Some(node)) = (&mut taken.documents, written) {
        documents.push(Document {
            file: file.name.clone(),
            text: Arc::clone(&file.bytes),
            node,
            refused: refused.clone(),
        });
    }
    taken.objects.refused.extend(refused.into_iter().map(fault));
}

fn text(line: usize, text: &str) -> yaml::Entry {
    let data = Data::Text(text.to_owned());
    yaml::Entry {
        line,
        value: Node { line, data },
    }
}

/// Returns the object's name for messages.
fn name(node: &Node) -> Option<String> {
    let kind = node.text("kind")?;
    let metadata = node.get("metadata");
    let part = |name| metadata.and_then(|metadata| metadata.text(name));
    let name = part("name").unwrap_or("(unnamed)");
    Some(match part("namespace") {
        Some(namespace) => format!("{kind} {namespace}/{name}"),
        None => format!("{kind} {name}"),
    })
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use k8s_openapi::api::core::v1::ConfigMap;

    use super::*;
    use crate::files::Depth;

    #[test]
    fn truncated_file_does_not_remove_selected_pod() {
        let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: demo}\nspec: {containers: [{name: a, image: a}]}\n";
        let folder = folder(&[("app.yaml", pod), ("map.yaml", "")]);
        let mut given = given(&[folder.path().to_owned()]);
        let objects = load(&given).expect("a Pod");
        given.wish.known = objects.own_name();
        let path = folder.path().join("app.yaml");
        std::fs::write(&path, "").expect("a file");
        let errors = load(&given).expect_err("the file is incomplete");
        assert!(
            errors[0].to_string().contains("app.yaml is empty"),
            "{errors:?}"
        );
        std::fs::write(&path, pod).expect("a file");
        assert_eq!(load(&given).expect("a Pod").own_name(), given.wish.known);
        // Deleting the file removes the Pod.
        std::fs::remove_file(&path).expect("a file");
        std::fs::remove_file(folder.path().join("map.yaml")).expect("a file");
        assert_ne!(load(&given).expect("a synthetic Pod").own_name(), given.wish.known);
    }

    fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a parent directory")).expect("a directory");
            std::fs::write(path, text).expect("a file");
        }
        folder
    }

    fn given(paths: &[PathBuf]) -> Given {
        Given {
            files: Files {
                paths: paths.to_vec(),
                ..Files::default()
            },
            wish: Wish::default(),
        }
    }

    fn of(files: &[(&str, &str)]) -> Result<Objects, Vec<String>> {
        let folder = folder(files);
        load(&given(&[folder.path().to_owned()]))
            .map_err(|errors| errors.iter().map(ToString::to_string).collect())
    }

    fn names(config_maps: &[ConfigMap]) -> Vec<&str> {
        let names = config_maps.iter();
        names
            .filter_map(|object| object.metadata.name.as_deref())
            .collect()
    }

    const A: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";

    #[test]
    fn reads_directory_like_kubectl() {
        let objects = of(&[
            (
                "b.yml",
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\n---\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\n",
            ),
            (
                "a.json",
                r#"{"kind": "ConfigMapList", "apiVersion": "v1", "items": [{"metadata": {"name": "a"}}]}"#,
            ),
            ("notes.txt", "not a manifest: ["),
            ("below/d.yaml", A),
            (
                "role.yaml",
                "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {name: r}\nrules: []\n",
            ),
        ]);
        let objects = objects.expect("objects");
        assert_eq!(names(&objects.config_maps), ["a", "b", "c"]);
        assert_eq!((objects.refused, objects.notes), (vec![], vec![]));
    }

    #[test]
    fn reads_paths_in_order_and_optionally_recurses() {
        let folder = folder(&[
            ("x/a.yaml", &format!("{A}data: {{k: first}}\n")),
            ("x/y/a.yaml", &format!("{A}data: {{k: last}}\n")),
        ]);
        let path = |name: &str| folder.path().join(name);
        let value = |given: &Given| {
            let objects = load(given).expect("objects");
            assert_eq!(names(&objects.config_maps), ["a"]);
            objects.config_maps[0].data.as_ref().expect("data")["k"].clone()
        };
        assert_eq!(value(&given(&[path("x")])), "first");
        assert_eq!(value(&given(&[path("x"), path("x/y/a.yaml")])), "last");
        assert_eq!(value(&given(&[path("x/y"), path("x")])), "first");
        let mut all = given(&[path("x")]);
        all.files.depth = Depth::Recursive;
        assert_eq!(value(&all), "last");
        assert_eq!(all.files.folders(), [path("x"), path("x/y")]);
    }

    #[test]
    fn errors_include_file_line_object_and_field() {
        let errors = of(&[
            ("a.yaml", "kind: [\n"),
            ("b.yaml", &format!("{A}data: 5\n---\n{A}data:\n  x: yes\n")),
        ]);
        let errors = errors.expect_err("errors");
        assert_eq!(errors.len(), 3, "{errors:#?}");
        for (error, part) in errors.iter().zip([
            "a.yaml, line 1: unclosed bracket",
            "b.yaml, line 4: ConfigMap a: data: expected a map, found a number",
            "b.yaml, line 10: ConfigMap a: data.x: expected a string, found a boolean; add quotes",
        ]) {
            assert!(error.contains(part), "{error}\ndoes not contain\n{part}");
        }
    }

    #[test]
    fn skips_unrelated_files_with_notice() {
        let objects = of(&[
            ("a.yaml", A),
            ("kustomization.yaml", "resources: [a.yaml]\n"),
            ("values.yaml", "a: {{ .Values.a }}\n"),
            (".prettierrc.json", "{\"tabWidth\": 2}"),
        ]);
        let notes = objects.expect("objects").notes;
        assert_eq!(notes.len(), 3, "{notes:#?}");
        assert!(notes[1].contains("; -k /"), "{notes:#?}");
        // A file that is named explicitly is never skipped.
        let folder = folder(&[("a.json", "{\"tabWidth\": 2}")]);
        let errors = load(&given(&[folder.path().join("a.json")])).expect_err("an error");
        assert!(errors[0].to_string().contains("kind is missing"));
    }

    #[test]
    fn helm_template_error_includes_hint() {
        let errors = of(&[("a.yaml", "kind: {{ .Values.kind }}\n")]).expect_err("an error");
        assert!(errors[0].contains("helm template"), "{errors:#?}");
    }

    #[test]
    fn ignores_objects_in_other_namespaces() {
        let map = |namespace: &str| {
            format!(
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {namespace}, namespace: {namespace}}}\n---\n"
            )
        };
        let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: p, namespace: blue}\nspec: {containers: [{name: a}]}\n";
        let text = format!("{}{}{A}---\n{pod}", map("green"), map("blue"));
        let objects = of(&[("a.yaml", &text)]).expect("objects");
        assert_eq!(names(&objects.config_maps), ["blue", "a"]);
    }

    #[test]
    fn missing_pod_message_lists_found_kinds() {
        let told = |files: &[(&str, &str)]| of(files).expect("objects").without_pod();
        let told_of = |files| told(files).expect("a message");
        assert!(told_of(&[("a.yaml", A)]).contains("only 1 ConfigMap"));
        assert!(told_of(&[]).contains("no objects"));
        let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: p}\n";
        assert_eq!(told(&[("a.yaml", pod)]), None);
    }

    #[test]
    fn missing_directory_is_error() {
        let errors = load(&given(&["/nonexistent-folder".into()])).expect_err("an error");
        let error = errors[0].to_string();
        assert!(
            error.starts_with("cannot read /nonexistent-folder: "),
            "{error}"
        );
    }
}
