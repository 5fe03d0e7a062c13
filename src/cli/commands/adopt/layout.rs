//! Decides how each live file gets to the path at which the container has mounted it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Container;
use kubesup_settings::paths::{LIVE_VOLUMES, SERVICES};

use super::inventory::Owner;
use super::mounts::{File, Mount, Selection, Shape, mount_path, volume_of};
use super::program::CommandLine;
use super::refusal::Refusal;
use crate::commands::setup::paths::SYSTEM_DIRECTORIES;
use crate::commands::setup::user::User;

/// The mode of a ConfigMap's files, and of kubesup's.
const DEFAULT_MODE: i32 = 0o644;

/// The volumes, the links and the settings that replace the mounts of the live ConfigMaps.
#[derive(Default)]
pub(super) struct Layout<'a> {
    /// The volume of each live ConfigMap. Its name is also that of the ConfigMap's directory in `files/`.
    pub(super) volumes: BTreeMap<&'a str, &'a str>,
    /// The items of the `link` setting.
    pub(super) links: Vec<String>,
    /// The items of the `file-modes` setting.
    pub(super) modes: Vec<String>,
    pub(super) directories: Vec<Directory>,
    /// The `mountPath` of each mount that nothing replaces.
    pub(super) removed: Vec<&'a str>,
    /// The new path of each file that the command names, and for which no link is possible.
    pub(super) moved: BTreeMap<PathBuf, String>,
}

/// An `emptyDir` in which kubesup creates links.
pub(super) struct Directory {
    pub(super) volume: String,
    /// The `mountPath` for the program.
    pub(super) path: String,
    /// The `mountPath` for kubesup, if the program's is read-only.
    pub(super) writable: Option<String>,
    /// Whether an init container fills the volume with the image's files. Otherwise, it replaces a mount.
    pub(super) is_copy: bool,
    /// Whether the mount that it replaces has a `subPath`.
    pub(super) has_sub_path: bool,
    /// Whether that mount has `readOnly`.
    pub(super) was_read_only: bool,
}

/// The container and its Pod.
pub(super) struct Place<'a> {
    pub(super) owner: &'a Owner<'a>,
    pub(super) container: &'a Container,
    pub(super) user: User,
    /// The `name` setting.
    pub(super) name: &'a str,
}

impl Place<'_> {
    fn has_read_only_root(&self) -> bool {
        let context = self.container.security_context.as_ref();
        context.and_then(|it| it.read_only_root_filesystem) == Some(true)
    }

    /// Returns whether a script cannot create a temporary file.
    pub(super) fn lacks_temporary_directory(&self) -> bool {
        let mut mounts = self.container.volume_mounts.iter().flatten();
        self.has_read_only_root() && !mounts.any(|it| mount_path(it).starts_with("/tmp"))
    }

    /// Returns whether kubesup can write to each directory of the image.
    fn can_write_anywhere(&self) -> bool {
        let context = self.container.security_context.as_ref();
        let capabilities = context.and_then(|it| it.capabilities.as_ref());
        let has = |names: Option<&Vec<String>>| {
            let mut names = names.into_iter().flatten();
            names.any(|it| ["ALL", "DAC_OVERRIDE"].contains(&it.to_uppercase().as_str()))
        };
        let is_dropped =
            capabilities.is_some_and(|it| has(it.drop.as_ref()) && !has(it.add.as_ref()));
        self.user == User::Root && !self.has_read_only_root() && !is_dropped
    }
}

impl<'a> Layout<'a> {
    /// Returns the layout, and redirects the command to each file that had to move.
    pub(super) fn new(
        selection: &Selection<'a>,
        place: &Place<'_>,
        command: &mut CommandLine,
        refusals: &mut Vec<Refusal>,
    ) -> Layout<'a> {
        let mut layout = Layout::default();
        for mount in &selection.live {
            layout
                .volumes
                .entry(mount.config_map)
                .or_insert(&mount.volume.name);
            if mount.shape() == Shape::File {
                layout.removed.push(&mount.manifest.mount_path);
            }
        }
        let mut mounts: Vec<_> = selection.live.iter().collect();
        // The copy of a directory includes its subdirectories.
        mounts.sort_by_key(|it| it.path.components().count());
        for mount in mounts {
            layout.add_modes(mount, place);
            match (mount.shape(), &mount.files[..]) {
                (Shape::File, [file]) => {
                    refusals.extend(layout.add_file(mount, file, place, command).err());
                }
                (Shape::Directory, _) => {
                    let target = layout.add_directory(&mount.manifest.mount_path, place, false);
                    let link = format!("files/{}/={}", layout.directory(mount), target.display());
                    layout.links.push(link);
                }
                (_, files) => {
                    layout.add_directory(&mount.manifest.mount_path, place, false);
                    for file in files {
                        layout.link(mount, file);
                    }
                }
            }
        }
        layout
    }

    /// Returns the directory of a mount's keys, relative to `files/`.
    pub(super) fn directory(&self, mount: &Mount<'_>) -> &'a str {
        self.volumes
            .get(mount.config_map)
            .copied()
            .unwrap_or_default()
    }

    fn add_modes(&mut self, mount: &Mount<'_>, place: &Place<'_>) {
        let context = place.owner.spec.security_context.as_ref();
        // The kubelet lets the Pod's group read each file.
        let readers = if context.is_some_and(|it| it.fs_group.is_some()) {
            0o440
        } else {
            0o400
        };
        let directory = self.directory(mount);
        let item = |key: &str, mode: i32| format!("{directory}/{key}={:04o}", mode | readers);
        let default = mount
            .source()
            .and_then(|it| it.default_mode)
            .filter(|it| *it != DEFAULT_MODE);
        let own = mount
            .files
            .iter()
            .filter_map(|file| Some(item(file.key, file.mode?)));
        for item in default.map(|mode| item("*", mode)).into_iter().chain(own) {
            if !self.modes.contains(&item) {
                self.modes.push(item);
            }
        }
    }

    /// Adds a volume at a path, and returns the path through which kubesup writes to it.
    fn add_directory(&mut self, path: &str, place: &Place<'_>, is_copy: bool) -> PathBuf {
        let normal: PathBuf = Path::new("/").join(path).components().collect();
        let mounts = place.container.volume_mounts.iter().flatten();
        let mut kept = mounts
            .clone()
            .filter(|it| !self.removed.contains(&it.mount_path.as_str()))
            .map(mount_path);
        // The runtime cannot create a mount point in a read-only volume.
        let has_nested = kept.any(|it| it != normal && it.starts_with(&normal));
        let is_read_only = !has_nested && (!is_copy || place.has_read_only_root());
        let replaced = mounts.clone().find(|it| it.mount_path == path);
        let index = self.directories.len();
        let writable = is_read_only.then(|| format!("{LIVE_VOLUMES}/{index}"));
        self.directories.push(Directory {
            volume: format!("kubesup-live-{index}"),
            path: path.to_owned(),
            writable: writable.clone(),
            is_copy,
            has_sub_path: replaced.is_some_and(|it| it.sub_path.is_some()),
            was_read_only: replaced.is_some_and(|it| it.read_only.is_some()),
        });
        writable.map_or(normal, PathBuf::from)
    }

    /// Returns the innermost of kubesup's volumes that contains a path, and the rest of that path.
    fn enclosing<'p>(&self, path: &'p Path) -> Option<(&Directory, &'p Path)> {
        let found = self
            .directories
            .iter()
            .filter_map(|it| Some((it, path.strip_prefix(&it.path).ok()?)));
        found.min_by_key(|(_, rest)| rest.components().count())
    }

    fn link(&mut self, mount: &Mount<'_>, file: &File<'_>) {
        let alias = self
            .enclosing(&file.path)
            .and_then(|(it, rest)| Some(Path::new(it.writable.as_ref()?).join(rest)));
        let path = alias.as_ref().unwrap_or(&file.path).display();
        self.links.push(format!(
            "files/{}/{}={path}",
            self.directory(mount),
            file.key
        ));
    }

    fn add_file(
        &mut self,
        mount: &Mount<'_>,
        file: &File<'_>,
        place: &Place<'_>,
        command: &mut CommandLine,
    ) -> Result<(), Refusal> {
        let parent = file.path.parent().unwrap_or(Path::new("/"));
        let mounts = place.container.volume_mounts.iter().flatten();
        let outer = mounts.filter(|it| parent.starts_with(mount_path(it)));
        let outer = outer.max_by_key(|it| mount_path(it).components().count());
        let is_system = SYSTEM_DIRECTORIES.iter().any(|it| parent == Path::new(it));
        let obstacle = match outer {
            // A link on a claim would outlive kubesup.
            Some(outer)
                if outer.read_only == Some(true)
                    || volume_of(place.owner, outer).is_none_or(|it| it.empty_dir.is_none()) =>
            {
                Some(format!(
                    "it is in the volume {}, which is not a writable emptyDir",
                    outer.name
                ))
            }
            Some(_) => None,
            None if place.can_write_anywhere() || self.enclosing(&file.path).is_some() => None,
            None if !is_system => {
                self.add_directory(&parent.to_string_lossy(), place, true);
                None
            }
            None if place.has_read_only_root() => Some("readOnlyRootFilesystem is true".to_owned()),
            None if place.user == User::Root => None,
            None => Some(format!("only root can write to {}", parent.display())),
        };
        let Some(cause) = obstacle else {
            self.link(mount, file);
            return Ok(());
        };
        let written = format!(
            "{SERVICES}{}/files/{}/{}",
            place.name,
            self.directory(mount),
            file.key
        );
        if !command.redirect(&file.path.to_string_lossy(), &written) {
            let path = file.path.clone();
            return Err(Refusal::Unlinkable { path, cause });
        }
        self.moved.insert(file.path.clone(), written);
        Ok(())
    }
}
