//! Implements `kubesup adopt`: changes existing manifests so that kubesup supervises their workloads.
//!
//! [`changes`] plans a patch and the new objects for each workload. [`component`] writes them for a kustomization, and
//! [`plain`] applies them to plain manifests. Both keep the result only if it passes `kubesup check --strict`.

mod account;
mod annotations;
mod arguments;
mod candidate;
mod changes;
mod component;
mod input;
mod inventory;
mod kustomization;
mod layout;
mod merge;
mod mounts;
mod network;
mod patch;
mod plain;
mod plan;
mod probes;
mod program;
mod recipe;
mod refusal;
mod summary;
mod view;

use std::collections::BTreeSet;
use std::io::Write as _;

pub use arguments::Arguments;
use candidate::Images;
use changes::Changes;
use input::Input;
use inventory::Inventory;
use kubesup_manifests::Files;
use kustomization::Kustomization;
use plan::Planner;
use view::View;

use super::inspect::print;
use crate::StartError;

/// Changes the kustomization, or prints the changed manifests. After an error, no file has changed.
pub async fn adopt(arguments: Arguments) -> Result<i32, StartError> {
    let kustomization = arguments
        .kustomize
        .as_deref()
        .map(Kustomization::open)
        .transpose()?;
    let paths = kustomization
        .as_ref()
        .map_or(arguments.filename.clone(), |it| vec![it.path.clone()]);
    let input = Input::read(paths, arguments.recursive)?;
    let naming = kustomization.as_ref().map_or_default(Kustomization::naming);
    let view = match kustomization {
        Some(_) => View::of_build(input.objects(), &naming),
        None => View::of_manifests(input.objects()),
    };
    let inventory = Inventory::new(&view.objects, naming.namespace.as_deref());
    let owners = changes::selected(&arguments, &inventory, &naming)?;
    let images = Images::read(&arguments, &inventory, &owners)
        .await
        .map_err(StartError::Usage)?;
    let planner = Planner {
        arguments: &arguments,
        inventory: &inventory,
        hashed: &view.hashed,
        new_names: BTreeSet::new(),
    };
    let changes = Changes::new(planner, &owners, &images, &view, &naming)?;

    if let Some(kustomization) = &kustomization {
        let written = component::write(kustomization, &input, &view, &changes)?;
        print(&summary::report(
            &arguments,
            &changes,
            &view,
            Some((kustomization, &written)),
        )?)?;
    } else {
        let text = plain::text(&input.files, &input.documents, &changes)?;
        input::check_result(&Files::of_text(&text), Some(&input.files))?;
        print(&text)?;
        // The manifests are complete, even if stderr is closed.
        let _ = std::io::stderr()
            .write_all(summary::report(&arguments, &changes, &view, None)?.as_bytes());
    }
    Ok(0)
}
