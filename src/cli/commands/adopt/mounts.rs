//! Describes the ConfigMaps that a container mounts, and decides which of them become live.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{
    ConfigMapVolumeSource, Container, KeyToPath, Volume, VolumeMount,
};
use kubesup_recipes::Recipe;
use kubesup_settings::glob;
use serde_json::Value;

use super::inventory::{Inventory, Owner, config_map_references, entries, list, text};
use super::program::Invocation;
use super::refusal::{NoMount, Refusal};

/// A mount of a ConfigMap in the program's container.
#[derive(Clone)]
pub(super) struct Mount<'a> {
    pub(super) manifest: &'a VolumeMount,
    pub(super) volume: &'a Volume,
    pub(super) path: PathBuf,
    pub(super) config_map: &'a str,
    /// The ConfigMap, if the manifests have it.
    object: Option<&'a Value>,
    pub(super) files: Vec<File<'a>>,
}

/// A key of a ConfigMap at its path in the container.
#[derive(Clone)]
pub(super) struct File<'a> {
    pub(super) key: &'a str,
    pub(super) path: PathBuf,
    /// The content, which is empty for a binary file.
    pub(super) text: &'a str,
    pub(super) mode: Option<i32>,
}

/// The form of a mount.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// A directory with every key.
    Directory,
    /// A directory with the `items` of the volume.
    Items,
    /// One file, through `subPath`.
    File,
}

impl<'a> Mount<'a> {
    /// Returns the container's mounts of ConfigMaps. A projected volume gives one for each ConfigMap.
    pub(super) fn all(
        inventory: &Inventory<'a>,
        owner: &'a Owner<'a>,
        container: &'a Container,
    ) -> Vec<Mount<'a>> {
        let mut mounts = Vec::new();
        for manifest in container.volume_mounts.iter().flatten() {
            let Some(volume) = volume_of(owner, manifest) else {
                continue;
            };
            let own = volume.config_map.iter().map(|it| (&it.name, &it.items));
            let projected = volume
                .projected
                .iter()
                .flat_map(|it| it.sources.iter().flatten());
            let projected = projected.filter_map(|it| it.config_map.as_ref());
            for (name, items) in own.chain(projected.map(|it| (&it.name, &it.items))) {
                let object = inventory.find("ConfigMap", owner.namespace, name);
                mounts.push(Mount {
                    manifest,
                    volume,
                    path: mount_path(manifest),
                    config_map: name,
                    object,
                    files: files(manifest, items.as_deref().unwrap_or_default(), object),
                });
            }
        }
        mounts
    }

    pub(super) fn source(&self) -> Option<&'a ConfigMapVolumeSource> {
        self.volume.config_map.as_ref()
    }

    pub(super) fn shape(&self) -> Shape {
        let has_items = self
            .source()
            .is_some_and(|it| it.items.iter().flatten().next().is_some());
        match &self.files[..] {
            [only] if only.path == self.path => Shape::File,
            _ if has_items => Shape::Items,
            _ => Shape::Directory,
        }
    }

    /// Returns whether the path is the mount, a file in it, or the directory of its only file.
    fn is_at(&self, path: &Path) -> bool {
        let is_file = self.shape() == Shape::File;
        self.path == path
            || self.files.iter().any(|file| file.path == path)
            || (is_file && self.path.parent() == Some(path))
    }

    /// Returns each reason why this mount cannot be live.
    fn refusals(
        &self,
        inventory: &Inventory<'a>,
        owner: &Owner<'a>,
        container: &Container,
    ) -> Vec<Refusal> {
        let name = self.config_map.to_owned();
        let Some(object) = self.object else {
            return vec![Refusal::MissingConfigMap(name)];
        };
        let mut refusals = Vec::new();
        if object.get("immutable") == Some(&Value::Bool(true)) {
            refusals.push(Refusal::Immutable(name.clone()));
        }
        if let Some(user) = other_user(inventory, owner, container, &name) {
            refusals.push(Refusal::SharedConfigMap { name, user });
        }
        if self.source().is_none() {
            refusals.push(Refusal::Projected(self.volume.name.clone()));
        }
        let path = self.path.clone();
        if self
            .manifest
            .sub_path_expr
            .as_ref()
            .is_some_and(|it| !it.is_empty())
        {
            let cause = "a subPathExpr, whose value differs between Pods";
            refusals.push(Refusal::SubPath { path, cause });
        } else if self.files.is_empty() && sub_path(self.manifest) != Path::new("") {
            let cause = "a subPath that is not a key of the ConfigMap";
            refusals.push(Refusal::SubPath { path, cause });
        }
        let hook = container
            .lifecycle
            .as_ref()
            .and_then(|it| it.post_start.as_ref()?.exec.as_ref()?.command.as_ref());
        if hook
            .into_iter()
            .flatten()
            .any(|word| word.contains(&*self.path.to_string_lossy()))
        {
            refusals.push(Refusal::PostStart(self.path.clone()));
        }
        let paths = self.files.iter().map(|file| &file.path);
        let mut paths = paths.chain([&self.path]);
        refusals.extend(
            paths
                .find(|it| it.to_string_lossy().contains(','))
                .cloned()
                .map(Refusal::Comma),
        );
        refusals
    }
}

pub(super) fn volume_of<'a>(owner: &'a Owner<'_>, mount: &VolumeMount) -> Option<&'a Volume> {
    owner
        .spec
        .volumes
        .iter()
        .flatten()
        .find(|it| it.name == mount.name)
}

/// Returns the path of a mount without redundant slashes.
pub(super) fn mount_path(mount: &VolumeMount) -> PathBuf {
    Path::new("/")
        .join(&mount.mount_path)
        .components()
        .collect()
}

fn sub_path(mount: &VolumeMount) -> &Path {
    Path::new(
        mount
            .sub_path
            .as_deref()
            .unwrap_or_default()
            .trim_start_matches("./"),
    )
}

fn files<'a>(
    mount: &VolumeMount,
    items: &'a [KeyToPath],
    object: Option<&'a Value>,
) -> Vec<File<'a>> {
    let keys = |field| object.map_or_default(|it| entries(it, field));
    let binary = keys("/binaryData").into_iter().map(|(key, _)| (key, ""));
    let contents: Vec<_> = keys("/data").into_iter().chain(binary).collect();
    let file = |key: &'a str, path: &str, text, mode| {
        let relative = Path::new(path.trim_start_matches("./"))
            .strip_prefix(sub_path(mount))
            .ok()?;
        let path = mount_path(mount).join(relative).components().collect();
        Some(File {
            key,
            path,
            text,
            mode,
        })
    };
    if items.is_empty() {
        let all = contents.into_iter();
        return all
            .filter_map(|(key, text)| file(key, key, text, None))
            .collect();
    }
    let listed = items.iter().filter_map(|item| {
        let text = object.and_then(|it| it.get("data")?.get(&item.key)?.as_str());
        file(&item.key, &item.path, text.unwrap_or_default(), item.mode)
    });
    listed.collect()
}

/// Describes a user of a ConfigMap other than the mounts of the program's container.
fn other_user(
    inventory: &Inventory<'_>,
    owner: &Owner<'_>,
    own: &Container,
    name: &str,
) -> Option<String> {
    if let Some(other) = inventory.other_user(owner, name) {
        return Some(other.title());
    }
    let has_it = |value: &Value| config_map_references(value).contains(&name);
    let volumes = list(owner.template, "/spec/volumes")
        .iter()
        .filter(|it| has_it(it));
    let volumes: Vec<_> = volumes.filter_map(|it| text(it, "/name")).collect();
    let lists = ["/spec/initContainers", "/spec/containers"].map(|it| list(owner.template, it));
    lists.into_iter().flatten().find_map(|container| {
        let name = text(container, "/name")?;
        let mut mounts = list(container, "/volumeMounts").iter();
        if has_it(container) {
            Some(format!("a variable of the container {name}"))
        } else if name != own.name
            && mounts.any(|it| volumes.contains(&text(it, "/name").unwrap_or_default()))
        {
            Some(format!("the container {name}"))
        } else {
            None
        }
    })
}

/// The mounts of a container, divided by what happens to an edit.
pub(super) struct Selection<'a> {
    /// Every mount of the ConfigMaps that become live.
    pub(super) live: Vec<Mount<'a>>,
    pub(super) unchanged: Vec<Mount<'a>>,
    /// The paths of the live files that the running program reads. An edit of another one needs a restart.
    reloaded: BTreeSet<PathBuf>,
    /// The path of the program's main file, if it is known.
    pub(super) main: Option<PathBuf>,
}

impl<'a> Selection<'a> {
    /// Selects the ConfigMaps at the `given` paths. Without any, selects those that the recipe or the command names,
    /// and those that they include.
    pub(super) fn new(
        mounts: Vec<Mount<'a>>,
        given: &[PathBuf],
        recipe: &Recipe,
        invocation: &Invocation,
    ) -> Selection<'a> {
        let files = || mounts.iter().flat_map(|mount| &mount.files);
        let is_for_startup = |file: &File<'_>| {
            file.text.starts_with("#!")
                || file.path.extension() == Some("sh".as_ref())
                || invocation.prepares_with(&file.path)
        };
        let is_argument = |file: &&File<'_>| !is_for_startup(file) && invocation.names(&file.path);
        let main = (invocation.main_file(recipe))
            .or_else(|| Some(files().find(is_argument)?.path.clone()))
            .or_else(|| Some(recipe.files.main()?.1.into()));
        let is_named = |path: &Path| match given {
            [] => is_in_recipe(recipe, path) || invocation.names(path),
            _ => given.iter().any(|it| it == path),
        };
        let is_read = |mount: &Mount<'_>, file: &File<'_>| {
            let is_in_named = match (given, file.path.parent()) {
                // The program can read its configuration from a directory.
                ([], parent) => parent == main.as_deref(),
                (_, parent) => given
                    .iter()
                    .any(|it| *it == mount.path || Some(it.as_path()) == parent),
            };
            given.contains(&file.path)
                || (!is_for_startup(file) && (is_named(&file.path) || is_in_named))
        };
        let mut reloaded = BTreeSet::new();
        let mut names = BTreeSet::new();
        for mount in &mounts {
            let read = mount.files.iter().filter(|file| is_read(mount, file));
            let paths: Vec<_> = read.map(|file| file.path.clone()).collect();
            // The files of an empty or a missing ConfigMap are unknown.
            let may_be_read = mount.files.is_empty()
                && (is_named(&mount.path)
                    || main
                        .as_ref()
                        .is_some_and(|it| given.is_empty() && it.starts_with(&mount.path)));
            if !paths.is_empty() || may_be_read {
                names.insert(mount.config_map);
            }
            reloaded.extend(paths);
        }
        let directory = main
            .as_deref()
            .and_then(Path::parent)
            .unwrap_or(Path::new("/"));
        let mut references = References::default();
        loop {
            references.add(files().filter(|it| reloaded.contains(&it.path)), directory);
            let count = reloaded.len();
            for mount in &mounts {
                let is_live = names.contains(mount.config_map);
                for file in mount.files.iter().filter(|it| !is_for_startup(it)) {
                    // A directory that the files only serve, such as a document root, needs no reload.
                    let is_served = is_live && references.has_ancestor(&file.path);
                    if is_served || ((is_live || given.is_empty()) && references.has(&file.path)) {
                        names.insert(mount.config_map);
                        reloaded.insert(file.path.clone());
                    }
                }
            }
            if reloaded.len() == count {
                break;
            }
        }
        let (live, unchanged) = mounts
            .iter()
            .cloned()
            .partition(|it| names.contains(it.config_map));
        Selection {
            live,
            unchanged,
            reloaded,
            main,
        }
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &File<'a>> {
        self.live.iter().flat_map(|mount| &mount.files)
    }

    /// Returns whether the program may read a file only when it starts.
    pub(super) fn needs_restart(&self, file: &File<'_>) -> bool {
        !self.reloaded.contains(&file.path)
    }

    /// Returns each reason why the selection cannot be live.
    pub(super) fn refusals(
        &self,
        inventory: &Inventory<'a>,
        owner: &Owner<'a>,
        container: &Container,
        given: &[PathBuf],
    ) -> Vec<Refusal> {
        let unknown = given
            .iter()
            .filter(|path| !self.live.iter().any(|mount| mount.is_at(path)));
        let mounts = self
            .live
            .iter()
            .flat_map(|it| it.refusals(inventory, owner, container));
        unknown
            .map(|it| Refusal::UnknownFile(NoMount(it.clone())))
            .chain(mounts)
            .chain(self.live.iter().filter_map(|it| self.unused_key(it)))
            .collect()
    }

    /// Returns a key that a mount's volume provides, but that no `subPath` selects.
    fn unused_key(&self, mount: &Mount<'a>) -> Option<Refusal> {
        let siblings = self
            .live
            .iter()
            .filter(|it| it.config_map == mount.config_map);
        let used: BTreeSet<_> = siblings.flat_map(|it| &it.files).map(|it| it.key).collect();
        let items = mount.source()?.items.as_deref().unwrap_or_default();
        let provided = files(&VolumeMount::default(), items, mount.object);
        let unused = provided
            .iter()
            .find(|it| !used.is_empty() && !used.contains(it.key))?;
        Some(Refusal::UnusedKey {
            name: mount.config_map.to_owned(),
            key: unused.key.to_owned(),
        })
    }
}

/// Returns whether the recipe expects a file at this path, or files in this directory.
fn is_in_recipe(recipe: &Recipe, path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    recipe.files.entries().any(|(pattern, target)| {
        let matches = pattern == "*"
            || (path.parent() == Some(target.as_ref()) && glob::matches(pattern, &name));
        path == Path::new(target) || (target.ends_with('/') && path.starts_with(target) && matches)
    })
}

/// The paths that the text of configuration files names.
#[derive(Default)]
struct References {
    paths: BTreeSet<PathBuf>,
    globs: BTreeSet<String>,
    /// The files whose text has been read.
    sources: BTreeSet<PathBuf>,
}

impl References {
    /// Adds the words of each new file. A relative path starts at the directory of the main file.
    fn add<'f>(&mut self, files: impl Iterator<Item = &'f File<'f>>, directory: &Path) {
        let is_separator = |c: char| !c.is_alphanumeric() && !"/._-*".contains(c);
        for file in files.filter(|file| self.sources.insert(file.path.clone())) {
            let lines = file
                .text
                .lines()
                .filter(|line| !line.trim_start().starts_with('#'));
            let words =
                lines.flat_map(|line| line.split(is_separator).map(move |word| (line, word)));
            for (line, word) in words
                .filter(|(_, word)| word.contains(['/', '.']) && word.contains(char::is_alphabetic))
            {
                let path: PathBuf = directory.join(word).components().collect();
                if word.contains('*') {
                    self.globs.insert(path.to_string_lossy().into_owned());
                } else {
                    // A directive such as `include_dir` reads each file of a directory.
                    if line.trim_start().to_lowercase().starts_with("include") {
                        self.globs
                            .insert(path.join("*").to_string_lossy().into_owned());
                    }
                    self.paths.insert(path);
                }
            }
        }
    }

    fn has(&self, file: &Path) -> bool {
        let text = file.to_string_lossy();
        let matches = |it: &String| {
            Path::new(it).components().count() == file.components().count()
                && glob::matches(it, &text)
        };
        self.paths.contains(file) || self.globs.iter().any(matches)
    }

    fn has_ancestor(&self, file: &Path) -> bool {
        file.ancestors().skip(1).any(|it| self.paths.contains(it))
    }
}
