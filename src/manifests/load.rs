//! Parses manifest files into objects, following the rules of `kubectl apply`, and collects all errors.

use serde_json::Value;

use super::deserialize::{FieldError, text, type_name};
use super::error::{LoadError, ManifestError};
use super::files::{Files, ManifestFile};
use super::objects::Objects;
use super::pod::{self, PodFilter};
use super::yaml::{self, SyntaxError};

/// The manifests to load and the criteria for selecting the Pod.
#[derive(Debug, Clone, Default)]
pub struct LoadOptions {
    /// The manifest files.
    pub files: Files,
    /// The criteria for selecting the Pod.
    pub pod_filter: PodFilter,
}

/// An object with its source.
#[derive(Debug, Clone)]
pub struct Document {
    /// The path of the file.
    pub file: String,
    /// The untyped object.
    pub value: Value,
}

impl Document {
    /// Returns the kind, such as `ConfigMap`, or an empty string.
    pub fn kind(&self) -> &str {
        self.text("/kind").unwrap_or_default()
    }

    /// Returns the non-empty string at a JSON pointer.
    pub fn text(&self, pointer: &str) -> Option<&str> {
        let text = self.value.pointer(pointer)?.as_str()?;
        (!text.is_empty()).then_some(text)
    }
}

/// The objects and errors in the manifests, for commands that continue after an error.
#[derive(Debug, Default)]
pub struct ScanResult {
    /// The valid objects of all namespaces, with no Pod selected.
    pub objects: Objects,
    /// The source of every object, including kinds that kubesup ignores.
    pub documents: Vec<Document>,
    /// The load errors.
    pub errors: Vec<LoadError>,
}

/// Reads the objects of all namespaces without selecting a Pod.
pub fn read(options: &LoadOptions) -> Result<Objects, Vec<LoadError>> {
    let collected = collect(options, None);
    if collected.errors.is_empty() {
        Ok(collected.objects)
    } else {
        Err(collected.errors)
    }
}

/// Reads all manifests and continues after errors.
pub fn scan(options: &LoadOptions) -> ScanResult {
    let collected = collect(options, Some(Vec::new()));
    ScanResult {
        objects: collected.objects,
        documents: collected.documents.unwrap_or_default(),
        errors: collected.errors,
    }
}

/// The results collected so far.
struct Collected {
    objects: Objects,
    errors: Vec<LoadError>,
    /// `None` if the caller does not need the sources.
    documents: Option<Vec<Document>>,
}

fn collect(options: &LoadOptions, documents: Option<Vec<Document>>) -> Collected {
    let (texts, errors) = options.files.read();
    let mut collected = Collected {
        objects: Objects::default(),
        errors,
        documents,
    };
    for text in &texts {
        file(text, &mut collected);
    }
    let empty = texts.iter().find(|text| text.bytes.is_empty());
    collected.objects.empty = empty.map(|text| text.name.clone());
    collected
        .objects
        .complete(options.pod_filter.namespace.as_deref());
    collected
}

/// Reads the manifests, selects the Pod, and keeps the objects that the Pod can use.
pub fn load(options: &LoadOptions) -> Result<Objects, Vec<LoadError>> {
    let objects = read(options)?;
    let own = pod::own(&objects, &options.pod_filter).map_err(|error| vec![error])?;
    Ok(objects.scoped_to(own))
}

/// Returns the objects to use without manifests: a synthetic Pod named after the host.
pub fn synthetic_objects(pod_filter: &PodFilter) -> Objects {
    let objects = Objects::default();
    match pod::own(&objects, pod_filter) {
        Ok(own) => objects.scoped_to(own),
        Err(_) => objects,
    }
}

/// Files that often appear next to manifests but are not manifests.
const IGNORED_FILES: [&str; 7] = [
    "kustomization.yaml",
    "kustomization.yml",
    "values.yaml",
    "values.schema.json",
    "Chart.yaml",
    "package.json",
    "package-lock.json",
];

/// Text that identifies a Helm template. Braces do not, because a ConfigMap can contain Handlebars templates.
const HELM_SYNTAX: [&str; 3] = ["{{-", ".Values.", ".Release."];

fn file(text: &ManifestFile, collected: &mut Collected) {
    let file = text.name.rsplit('/').next().unwrap_or_default();
    let with_lowercase_extension = match file.rsplit_once('.') {
        Some((stem, extension)) => format!("{stem}.{}", extension.to_ascii_lowercase()),
        None => file.to_owned(),
    };
    if text.is_discovered && IGNORED_FILES.contains(&with_lowercase_extension.as_str()) {
        let notice = skip_notice(&text.name, file);
        collected.objects.notices.push(notice);
        return;
    }
    let contains = |part: &str| String::from_utf8_lossy(&text.bytes).contains(part);
    let documents = match yaml::read(&text.bytes) {
        Ok(documents) => documents,
        // The configuration files of other tools often have tags, or keys such as `on`.
        Err(SyntaxError::Ambiguous { .. }) if text.is_discovered && !contains("apiVersion") => {
            collected.objects.notices.push(skip_notice(&text.name, ""));
            return;
        }
        Err(error) => {
            collected.errors.push(LoadError::Syntax {
                file: text.name.clone(),
                error,
                suggestion: template_suggestion(&text.bytes),
            });
            return;
        }
    };
    // Skip unrelated files, such as tool settings and test data.
    let is_object = |value: &Value| {
        let parts = ["apiVersion", "kind", "metadata"];
        parts.iter().any(|part| value.get(part).is_some())
    };
    if text.is_discovered && !documents.is_empty() && !documents.iter().any(is_object) {
        let notice = skip_notice(&text.name, "");
        collected.objects.notices.push(notice);
        return;
    }
    for value in documents {
        object(text, value, collected);
    }
}

/// Returns the fix for a syntax error, if the file looks like a Helm template.
fn template_suggestion(bytes: &[u8]) -> Option<&'static str> {
    let text = String::from_utf8_lossy(bytes);
    let is_template = HELM_SYNTAX.into_iter().any(|part| text.contains(part));
    is_template.then_some("if this is a Helm template, run helm template CHART | kubesup … -f -")
}

fn skip_notice(path: &str, file: &str) -> String {
    if file.starts_with("kustomization") {
        let directory = path.strip_suffix(file).unwrap_or_default();
        return format!("skipped {path}: use -k {directory} to build the kustomization");
    }
    format!("skipped {path}: no Kubernetes objects")
}

fn object(file: &ManifestFile, value: Value, collected: &mut Collected) {
    let object_name = name(&value);
    let manifest_error = |field_error| ManifestError {
        file: file.name.clone(),
        object: object_name.clone(),
        error: field_error,
    };
    let Some(kind) = text(&value, "kind") else {
        let reason = match &value {
            Value::Object(_) => "kind is missing".to_owned(),
            other => format!("expected an object, found {}", type_name(other)),
        };
        let error = manifest_error(FieldError::of(reason));
        collected.errors.push(LoadError::Invalid(error));
        return;
    };
    if let Some(items) = value.get("items") {
        let Value::Array(items) = items else {
            return;
        };
        // The items of a typed list such as `PodList` may omit their kind.
        let of_list = kind.strip_suffix("List").filter(|kind| !kind.is_empty());
        for item in items {
            let mut item = item.clone();
            if let (Some(kind), Value::Object(map)) = (of_list, &mut item)
                && !map.contains_key("kind")
                && !map.contains_key("apiVersion")
            {
                map.insert("kind".to_owned(), kind.into());
                let version = text(&value, "apiVersion").unwrap_or_default();
                map.insert("apiVersion".to_owned(), version.into());
            }
            object(file, item, collected);
        }
        return;
    }
    let mut strict_errors = Vec::new();
    if let Some(documents) = &mut collected.documents {
        documents.push(Document {
            file: file.name.clone(),
            value: value.clone(),
        });
    }
    if let Err(field_error) = collected.objects.add(value, &mut strict_errors) {
        collected
            .errors
            .push(LoadError::Invalid(manifest_error(field_error)));
    }
    collected
        .objects
        .strict_errors
        .extend(strict_errors.into_iter().map(manifest_error));
}

/// Returns the object's name for messages.
fn name(value: &Value) -> Option<String> {
    let kind = text(value, "kind")?;
    let part = |name| text(value.get("metadata")?, name);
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
        let directory = directory(&[("app.yaml", pod), ("map.yaml", "")]);
        let mut options = options(&[directory.path().to_owned()]);
        let objects = load(&options).expect("a Pod");
        options.pod_filter.previous = objects.selected_name();
        let path = directory.path().join("app.yaml");
        std::fs::write(&path, "").expect("a file");
        let errors = load(&options).expect_err("the file is incomplete");
        assert!(
            errors[0].to_string().contains("app.yaml is empty"),
            "{errors:?}"
        );
        std::fs::write(&path, pod).expect("a file");
        assert_eq!(
            load(&options).expect("a Pod").selected_name(),
            options.pod_filter.previous
        );
        // Deleting the file removes the Pod.
        std::fs::remove_file(&path).expect("a file");
        std::fs::remove_file(directory.path().join("map.yaml")).expect("a file");
        assert_ne!(
            load(&options).expect("a synthetic Pod").selected_name(),
            options.pod_filter.previous
        );
    }

    fn directory(files: &[(&str, &str)]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let path = directory.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a parent directory"))
                .expect("a directory");
            std::fs::write(path, text).expect("a file");
        }
        directory
    }

    fn options(paths: &[PathBuf]) -> LoadOptions {
        LoadOptions {
            files: Files {
                paths: paths.to_vec(),
                ..Files::default()
            },
            pod_filter: PodFilter::default(),
        }
    }

    fn load_files(files: &[(&str, &str)]) -> Result<Objects, Vec<String>> {
        let directory = directory(files);
        load(&options(&[directory.path().to_owned()]))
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
    fn extension_matches_in_any_case() {
        let objects = load_files(&[("a.YAML", A), ("values.YAML", "kind: [")]).expect("objects");
        assert_eq!(names(&objects.config_maps), ["a"]);
    }

    #[test]
    fn reads_directory_like_kubectl() {
        let objects = load_files(&[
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
        assert_eq!((objects.strict_errors, objects.notices), (vec![], vec![]));
    }

    #[test]
    fn reads_paths_in_order_and_optionally_recurses() {
        let directory = directory(&[
            ("x/a.yaml", &format!("{A}data: {{k: first}}\n")),
            ("x/y/a.yaml", &format!("{A}data: {{k: last}}\n")),
        ]);
        let path = |name: &str| directory.path().join(name);
        let value = |options: &LoadOptions| {
            let objects = load(options).expect("objects");
            assert_eq!(names(&objects.config_maps), ["a"]);
            objects.config_maps[0].data.as_ref().expect("data")["k"].clone()
        };
        assert_eq!(value(&options(&[path("x")])), "first");
        assert_eq!(value(&options(&[path("x"), path("x/y/a.yaml")])), "last");
        assert_eq!(value(&options(&[path("x/y"), path("x")])), "first");
        let mut all = options(&[path("x")]);
        all.files.depth = Depth::Recursive;
        assert_eq!(value(&all), "last");
        assert_eq!(all.files.directories(), [path("x"), path("x/y")]);
    }

    #[test]
    fn errors_include_file_object_and_field() {
        let errors = load_files(&[
            ("a.yaml", "kind: [\n"),
            ("b.yaml", &format!("{A}data: 5\n---\n{A}data:\n  x: yes\n")),
        ]);
        let errors = errors.expect_err("errors");
        assert_eq!(errors.len(), 3, "{errors:#?}");
        for (error, part) in errors.iter().zip([
            "a.yaml, line 1: unclosed bracket",
            "b.yaml: ConfigMap a: data: expected a map, found a number",
            "b.yaml: ConfigMap a: data.x: expected a string, found a boolean; add quotes",
        ]) {
            assert!(error.contains(part), "{error}\ndoes not contain\n{part}");
        }
    }

    #[test]
    fn skips_unrelated_files_with_notice() {
        let objects = load_files(&[
            ("a.yaml", A),
            ("kustomization.yaml", "resources: [a.yaml]\n"),
            ("values.yaml", "a: {{ .Values.a }}\n"),
            (".prettierrc.json", "{\"tabWidth\": 2}"),
            ("workflow.yaml", "on: push\nscript: !reference [a]\n"),
        ]);
        let notes = objects.expect("objects").notices;
        assert_eq!(notes.len(), 4, "{notes:#?}");
        assert!(notes[1].contains("use -k /"), "{notes:#?}");
        // A file that is named explicitly is never skipped.
        let directory = directory(&[("a.json", "{\"tabWidth\": 2}")]);
        let errors = load(&options(&[directory.path().join("a.json")])).expect_err("an error");
        assert!(errors[0].to_string().contains("kind is missing"));
        assert!(load_files(&[("a.yaml", &format!("{A}data: {{on: x}}\n"))]).is_err());
    }

    #[test]
    fn helm_template_error_includes_hint() {
        let errors = load_files(&[("a.yaml", "kind: {{ .Values.kind }}\n")]).expect_err("an error");
        assert!(errors[0].contains("helm template"), "{errors:#?}");
        let handlebars = format!("{A}data:\n  a: '{{{{cfg.a}}}}'\n b: x\n");
        let errors = load_files(&[("a.yaml", &handlebars)]).expect_err("an error");
        assert!(!errors[0].contains("helm template"), "{errors:#?}");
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
        let objects = load_files(&[("a.yaml", &text)]).expect("objects");
        assert_eq!(names(&objects.config_maps), ["blue", "a"]);
    }

    #[test]
    fn missing_pod_message_lists_found_kinds() {
        let message = |files: &[(&str, &str)]| load_files(files).expect("objects").without_pod();
        let expect_message = |files| message(files).expect("a message");
        assert!(expect_message(&[("a.yaml", A)]).contains("only 1 ConfigMap"));
        assert!(expect_message(&[]).contains("no objects"));
        let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: p}\n";
        assert_eq!(message(&[("a.yaml", pod)]), None);
    }

    #[test]
    fn missing_directory_is_error() {
        let errors = load(&options(&["/nonexistent-folder".into()])).expect_err("an error");
        let error = errors[0].to_string();
        assert!(
            error.starts_with("cannot read /nonexistent-folder: "),
            "{error}"
        );
    }
}
