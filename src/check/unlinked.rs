//! Finds the service files that lack the link that their siblings have. An edit of such a file succeeds, but the program
//! never reads it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Container;
use kubesup_render::package::Package;
use kubesup_settings::{FilesRef, Key, ObjectKind, path, truncate};
use kubesup_state::{Inputs, Part};

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;
use crate::volumes::{is_mounted_in_pod, item_keys};

/// The maximum number of files that a finding lists. The rest are counted.
const MAX_LISTED_FILES: usize = 5;

/// Reports each directory in which only some files have a link, unless something else reads the others.
pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let Some(state) = &target.observed.state else {
        return Vec::new();
    };
    let (settings, inputs) = (target.settings, &*state.inputs);
    // The first link to a file in each directory under `files/`.
    let (mut siblings, mut read) = (BTreeMap::new(), BTreeSet::new());
    for link in &settings.links {
        let name = under_files(&link.target);
        if let Some(file) = name.and_then(|name| inputs.files.get(name)) {
            siblings.entry(file.directory.as_str()).or_insert(link);
        }
        read.extend(name);
    }
    if siblings.is_empty() {
        return Vec::new();
    }
    let texts = texts(target, inputs);
    let top = target.paths.join("files");
    read.extend(texts.iter().flat_map(|text| named_paths(text, &top)));
    let is_read = |name: &str| {
        path::parents(name)
            .chain([name, ""])
            .any(|it| read.contains(it))
    };
    // Two entries can write the same key to different directories.
    let files = inputs.files.iter().filter(|(name, _)| is_read(name));
    let used: BTreeSet<_> = files
        .map(|(_, it)| (&it.origin.object, &it.origin.key))
        .collect();

    let mut unlinked: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for name in settings
        .files
        .iter()
        .flat_map(|it| paths_for_links(target, inputs, it))
    {
        if let Some(file) = inputs.files.get(&name)
            && !used.contains(&(&file.origin.object, &file.origin.key))
        {
            let names = unlinked.entry(&file.directory).or_default();
            names.push(format!("files/{name}"));
        }
    }
    let finding = |(directory, names): (&str, Vec<String>)| {
        let sibling = siblings.get(directory)?;
        let text = format!(
            "{} has a link, but kubesup.dev/link omits {}, so an edit succeeds without reaching the program",
            sibling.target,
            truncate::list(names.into_iter(), MAX_LISTED_FILES)
        );
        let (from, _) = sibling.target.rsplit_once('/')?;
        let to = sibling.path.parent()?.display();
        let suggestion = [
            format!("link the whole directory instead of its files: {from}/={to}"),
            "or add a link for each file, or remove the file".to_owned(),
        ];
        let finding = Finding::new(Rule::UnlinkedFile, text).with_setting(Key::Link);
        Some(finding.with_suggestion(&suggestion))
    };
    unlinked.into_iter().filter_map(finding).collect()
}

/// Returns the paths of the entry's files that have no other known purpose than a link.
fn paths_for_links(target: &Target<'_>, inputs: &Inputs, entry: &FilesRef) -> Vec<String> {
    let name = &entry.object.name;
    let mut references = inputs.sources.references.iter();
    let is_other_input = references
        .any(|(key, kind, object)| key != Key::Files && kind == entry.kind && object.name == *name);
    // The issuer of a Secret chooses its keys, and often adds some that the program does not need.
    if entry.kind == ObjectKind::Secret || is_other_input || is_mounted_in_pod(target.subject, name)
    {
        return Vec::new();
    }
    let items = item_keys(target.subject, entry);
    let object = inputs.sources.objects.get(&Part::ConfigMap(name.clone()));
    let keys = object.into_iter().flat_map(|object| object.content.keys());
    keys.filter(|key| items.as_ref().is_none_or(|it| it.contains(key.as_str())))
        .map(|key| entry.path(key))
        .collect()
}

/// Returns a link's target relative to `files/`, if it is in that directory.
fn under_files(target: &str) -> Option<&str> {
    match target {
        "files" => Some(""),
        _ => target.strip_prefix("files/"),
    }
}

/// Returns every text that can name a service file by its path.
fn texts<'a>(target: &Target<'a>, inputs: &'a Inputs) -> Vec<Cow<'a, str>> {
    let settings = target.settings.raw_values.iter();
    let settings = settings.filter(|(key, _)| ![Key::Link, Key::Files].contains(key));
    let container = target.subject.manifest().into_iter().flat_map(words);
    let package = target.base.into_iter().flat_map(sources);
    let strings = settings
        .map(|(_, text)| text)
        .chain(container)
        .chain(package);

    let files = inputs.files.values().map(|file| &file.content);
    let templates = inputs.overlay.values().map(|file| &file.content);
    let values = inputs.config.iter().flat_map(|it| it.data.values());
    let variables = inputs.env.values().flat_map(|it| &it.value);
    let blobs = files.chain(templates).chain(values).chain(variables);
    strings
        .map(Cow::from)
        .chain(blobs.map(|blob| String::from_utf8_lossy(blob)))
        .collect()
}

/// Returns the container's arguments and variables, and the commands of its probes and lifecycle hooks.
fn words(container: &Container) -> impl Iterator<Item = &String> {
    let probes = [
        &container.startup_probe,
        &container.readiness_probe,
        &container.liveness_probe,
    ];
    let probes = probes.into_iter().flatten().flat_map(|it| &it.exec);
    let hooks = container.lifecycle.iter();
    let hooks = hooks.flat_map(|it| it.post_start.iter().chain(&it.pre_stop));
    let commands = probes.chain(hooks.flat_map(|it| &it.exec));
    let commands = commands.flat_map(|it| &it.command);
    let variables = container.env.iter().flatten().flat_map(|it| &it.value);
    let own = container.command.iter().chain(&container.args);
    own.chain(commands).flatten().chain(variables)
}

fn sources(package: &Package) -> impl Iterator<Item = &String> {
    let templates = package
        .config
        .values()
        .chain(package.config_install.values());
    let hooks = package.hooks.values().chain(&package.install);
    let values = package.default_toml.iter().chain(&package.user_toml);
    templates
        .chain(hooks)
        .chain(values)
        .map(|source| &source.text)
}

/// Returns the files and directories under `files/` that a text names. `top` is the absolute path of `files/`.
///
/// A path with a wildcard or a variable counts as its whole directory. The empty path is `files/` itself.
fn named_paths<'a>(text: &'a str, top: &str) -> Vec<&'a str> {
    let mut paths = Vec::new();
    for marker in [top, "svc_files_path"] {
        let rests = text.split(marker).skip(1);
        paths.extend(rests.map(|rest| leading_path(rest.trim_start_matches(['}', '~']))));
    }
    // `reconfigure-credentials` takes a relative path.
    paths.extend(text.strip_prefix("files/").map(leading_path));
    paths.extend(text.contains("kube.files").then_some(""));
    paths
}

fn leading_path(text: &str) -> &str {
    let is_end = |c: char| !c.is_alphanumeric() && !"/._-".contains(c);
    let (path, rest) = text.split_at(text.find(is_end).unwrap_or(text.len()));
    let path = if rest.starts_with(['*', '?', '[', '{', '$', '%']) {
        path.rsplit_once('/').map_or("", |(directory, _)| directory)
    } else {
        path
    };
    path.trim_matches('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_paths_in_service_directory() {
        for (text, expected) in [
            (
                "include /svc/files/a/b.conf; /other/files/c",
                &["a/b.conf"][..],
            ),
            ("--a=/svc/files/a --b='/svc/files/d/'", &["a", "d"]),
            ("/svc/files/d/site-*.conf /svc/files/$name", &["d", ""]),
            ("{{pkg.svc_files_path}}/ca.pem", &["ca.pem"]),
            ("{{#each kube.files}}", &[""]),
            ("files/token", &["token"]),
        ] {
            assert_eq!(named_paths(text, "/svc/files"), expected, "{text}");
        }
    }
}
