//! Decides which directories of the container get a volume claim.

use std::collections::BTreeSet;

use kubesup_recipes::Recipe;
use kubesup_recipes::workload::{Kind, Storage, Volume};

use super::Warning;
use super::arguments::Arguments;
use super::files::LiveDirectory;
use crate::commands::setup::image::Config;

/// The size of a claim, unless a flag or the recipe sets one.
const DEFAULT_SIZE: &str = "1Gi";

/// The volume claims of a StatefulSet.
#[derive(Default)]
pub(super) struct Claims {
    pub(super) size: String,
    /// The name of each claim, and its directory. A directory precedes those inside it.
    pub(super) volumes: Vec<(String, Volume)>,
}

/// The reason why the user must decide what happens to the program's data.
#[derive(Debug, thiserror::Error)]
pub(super) enum StorageError {
    #[error(
        "cannot keep the data in {}, because the Pods of a {kind:?} have no volume claims, and a new container starts without \
         it; pass --kind statefulset, or --storage none if the data is disposable",
        .paths.join(", ")
    )]
    NoClaims { paths: Vec<String>, kind: Kind },
    #[error(
        "cannot determine which directory holds the program's data, because {0}; pass --volume PATH, or --storage none if \
         the data is disposable"
    )]
    UnknownVolumes(&'static str),
    #[error(
        "cannot use the image's volume {path}: {reason}; pass --volume PATH, or --storage none"
    )]
    InvalidVolume { path: String, reason: &'static str },
    #[error(
        "cannot keep the data in {path}, because --file {directory} makes it read-only; keep the data in another \
         directory, and pass that to --volume, or pass each file of {directory} instead"
    )]
    InLiveDirectory { path: String, directory: String },
}

impl Claims {
    /// Returns the claims. `image` is `None` if no tool could read it.
    pub(super) fn new(
        arguments: &Arguments,
        recipe: &Recipe,
        kind: Kind,
        image: Option<&Config>,
        live: &[LiveDirectory],
        warnings: &mut Vec<Warning>,
    ) -> Result<Claims, StorageError> {
        let storage = match (&arguments.storage, &recipe.storage) {
            (None, Some(Storage::None)) if !arguments.volumes.is_empty() => None,
            (given, own) => given.as_ref().or(own.as_ref()),
        };
        let size = match storage {
            Some(Storage::None) => return Ok(Claims::default()),
            Some(Storage::Size(size)) => size,
            None => DEFAULT_SIZE,
        };
        let volumes = volumes(arguments, recipe, image, live)?;
        for path in volumes.iter().map(Volume::path) {
            if let Some(directory) = live.iter().find(|it| it.covers(path)) {
                return Err(StorageError::InLiveDirectory {
                    path: path.to_owned(),
                    directory: directory.path.clone(),
                });
            }
        }
        if volumes.is_empty() {
            return match image {
                _ if storage.is_none() => {
                    if image.is_none() && kind == Kind::StatefulSet {
                        warnings.push(Warning::UnknownVolumes);
                    }
                    Ok(Claims::default())
                }
                None => Err(StorageError::UnknownVolumes("no tool could read the image")),
                Some(_) => Err(StorageError::UnknownVolumes(
                    "the image declares no volume for it",
                )),
            };
        }
        if kind != Kind::StatefulSet {
            let paths = volumes.iter().map(|it| it.path().to_owned()).collect();
            return Err(StorageError::NoClaims { paths, kind });
        }
        let names = (1..).map(|number: u32| match number {
            1 => "data".to_owned(),
            _ => format!("data-{number}"),
        });
        Ok(Claims {
            size: size.to_owned(),
            volumes: names.zip(volumes).collect(),
        })
    }

    /// Returns whether a directory is on one of the claims.
    pub(super) fn contain(&self, directory: &str) -> bool {
        let directory = std::path::Path::new(directory);
        let mut volumes = self.volumes.iter();
        volumes.any(|(_, volume)| directory.starts_with(volume.path()))
    }
}

/// Returns the directories that hold data.
fn volumes(
    arguments: &Arguments,
    recipe: &Recipe,
    image: Option<&Config>,
    live: &[LiveDirectory],
) -> Result<BTreeSet<Volume>, StorageError> {
    let named = [&arguments.volumes, &recipe.volumes];
    if let Some(named) = named.into_iter().find(|it| !it.is_empty()) {
        return Ok(named.iter().cloned().collect());
    }
    let mut volumes = BTreeSet::new();
    for path in image.map_or_default(Config::volumes) {
        let volume: Volume = path.parse().map_err(|reason| StorageError::InvalidVolume {
            path: path.to_owned(),
            reason,
        })?;
        // An image can declare its configuration directory as a volume.
        let is_configuration = live.iter().any(|it| it.destination == volume.path());
        if !is_configuration && !recipe.disposable_volumes.contains(&volume) {
            volumes.insert(volume);
        }
    }
    Ok(volumes)
}
