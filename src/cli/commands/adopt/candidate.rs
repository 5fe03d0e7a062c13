//! Finds the container of a workload that kubesup can supervise.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Container;
use kubesup_check::Entrypoint;
use kubesup_recipes::Recipe;

use super::arguments::Arguments;
use super::inventory::{Inventory, Owner};
use super::mounts::{Mount, Selection};
use super::program::{CommandLine, Invocation, declared_user, has_command};
use super::refusal::{NoMount, Skip};
use crate::commands::setup::image::{self, Image, Pull, ReadError};

/// A container that mounts a configuration which its program can reload.
pub(super) struct Candidate<'a> {
    pub(super) container: &'a Container,
    /// The recipe with its placeholders, or `None` if the flags replace it.
    pub(super) recipe: Option<Recipe>,
    pub(super) image: Result<&'a Image, &'a ReadError>,
    pub(super) command: CommandLine,
    pub(super) selection: Selection<'a>,
}

/// The facts about each image of a container that may be a candidate.
#[derive(Default)]
pub(super) struct Images(BTreeMap<String, Facts>);

struct Facts {
    recipe: Option<Recipe>,
    image: Result<Image, ReadError>,
}

impl Images {
    /// Reads each image once. Fails if `--recipe` is invalid.
    pub(super) async fn read<'a>(
        arguments: &Arguments,
        inventory: &Inventory<'a>,
        owners: &[&'a Owner<'a>],
    ) -> Result<Images, Vec<String>> {
        let flags = &arguments.program;
        let mut wanted: BTreeMap<&str, Pull> = BTreeMap::new();
        for owner in owners.iter().filter(|it| !is_adopted(it)) {
            for container in containers(arguments, owner) {
                if Mount::all(inventory, owner, container).is_empty() {
                    continue;
                }
                let pull = wanted.entry(image_of(container)).or_insert(Pull::Never);
                if !has_command(flags, container)
                    || declared_user(flags, &owner.spec, container).is_none()
                {
                    *pull = Pull::IfNeeded;
                }
            }
        }
        let mut images = Images::default();
        for (reference, pull) in wanted {
            let recipe = flags.recipe_for(reference)?;
            if recipe.is_some() || !arguments.files.is_empty() {
                let image = image::read(reference, pull).await;
                images
                    .0
                    .insert(reference.to_owned(), Facts { recipe, image });
            }
        }
        Ok(images)
    }
}

fn image_of(container: &Container) -> &str {
    container.image.as_deref().unwrap_or_default()
}

fn containers<'a>(
    arguments: &Arguments,
    owner: &'a Owner<'_>,
) -> impl Iterator<Item = &'a Container> {
    let all = owner.spec.containers.iter();
    all.filter(|container| {
        arguments
            .container
            .as_ref()
            .is_none_or(|it| *it == container.name)
    })
}

fn is_adopted(owner: &Owner<'_>) -> bool {
    let has_settings = owner
        .annotations
        .keys()
        .any(|it| it.starts_with("kubesup.dev/"));
    let mut containers = owner.containers();
    containers.any(|it| Entrypoint::from_container(it, has_settings).is_supervisor())
        || has_settings
}

/// Returns the candidates of a workload, or the reason why it has none.
pub(super) fn find<'a>(
    arguments: &Arguments,
    inventory: &Inventory<'a>,
    images: &'a Images,
    owner: &'a Owner<'a>,
) -> Result<Vec<Candidate<'a>>, Skip> {
    if is_adopted(owner) {
        return Err(Skip::Adopted);
    }
    let (mut candidates, mut unknown, mut has_mounts) = (Vec::new(), Vec::new(), false);
    for container in containers(arguments, owner) {
        let mounts = Mount::all(inventory, owner, container);
        has_mounts |= !mounts.is_empty();
        let Some(facts) = images.0.get(image_of(container)) else {
            unknown.extend(mounts.first().map(|_| image_of(container)));
            continue;
        };
        let config = facts.image.as_ref().ok().map(|it| &it.config);
        let command = CommandLine::new(&arguments.program, container, config);
        let invocation = Invocation::new(&command, container, config);
        let empty = Recipe::default();
        let selection = Selection::new(
            mounts,
            &arguments.files,
            facts.recipe.as_ref().unwrap_or(&empty),
            &invocation,
        );
        if !selection.live.is_empty() {
            candidates.push(Candidate {
                container,
                recipe: facts.recipe.clone(),
                image: facts.image.as_ref(),
                command,
                selection,
            });
        }
    }
    match (&arguments.container, arguments.files.first()) {
        _ if !candidates.is_empty() => Ok(candidates),
        (Some(name), _) if containers(arguments, owner).next().is_none() => {
            Err(Skip::NoContainer(name.clone()))
        }
        (_, Some(path)) => Err(Skip::NoMount(NoMount(path.clone()))),
        _ if !unknown.is_empty() => Err(Skip::NoRecipe(unknown.join(" or "))),
        (name, _) if !has_mounts => Err(Skip::NoConfigMap(
            name.as_ref()
                .map_or("it".to_owned(), |it| format!("its container {it}")),
        )),
        _ => Err(Skip::NothingLive),
    }
}
