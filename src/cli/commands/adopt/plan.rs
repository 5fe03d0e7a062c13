//! Decides how a workload changes. A flag takes precedence over the workload, and the workload over the recipe.

use std::collections::BTreeSet;
use std::path::PathBuf;

use k8s_openapi::api::core::v1::Container;
use kubesup_recipes::workload::Port;

use super::account::Account;
use super::arguments::Arguments;
use super::candidate::Candidate;
use super::inventory::{Inventory, Owner};
use super::layout::{Layout, Place};
use super::mounts::{Selection, mount_path, volume_of};
use super::network::{self, Service};
use super::probes::{self, Liveness, Origin};
use super::program::{CommandLine, declared_user, forbids_root, has_command};
use super::recipe::{self, Applied};
use super::refusal::Refusal;
use crate::commands::setup::user::User;

/// The volumes, the init containers and the mount paths that kubesup adds have these beginnings.
const RESERVED_NAMES: [&str; 2] = ["kubesup", "install-kubesup"];
const RESERVED_PATH: &str = "/kubesup";

/// The changes to one workload.
pub(super) struct Plan<'a> {
    pub(super) owner: &'a Owner<'a>,
    pub(super) container: &'a Container,
    /// The `name` setting.
    pub(super) name: String,
    /// The name of each new object.
    pub(super) new_name: String,
    pub(super) command: CommandLine,
    pub(super) user: User,
    /// Whether only the image shows that user.
    pub(super) is_image_user: bool,
    pub(super) stop_signal: Option<String>,
    pub(super) selection: Selection<'a>,
    pub(super) layout: Layout<'a>,
    /// The name and the path of each Secret whose change reloads the program.
    pub(super) secrets: Vec<(&'a str, PathBuf)>,
    pub(super) recipe: Applied,
    /// Whether the recipe's scripts need a volume at `/tmp`.
    pub(super) adds_tmp: bool,
    pub(super) health_check: String,
    pub(super) health_origin: Origin,
    pub(super) liveness: Option<Liveness>,
    pub(super) account: Account<'a>,
    pub(super) service: Service,
    /// The reason why the image's stop signal is unknown.
    pub(super) unreadable_image: Option<String>,
}

/// The inputs that all workloads share.
pub(super) struct Planner<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) inventory: &'a Inventory<'a>,
    /// The kind and the name of each object whose name kustomize changes after an edit.
    pub(super) hashed: &'a BTreeSet<(String, String)>,
    /// The namespace and the name of the new objects so far.
    pub(super) new_names: BTreeSet<(&'a str, String)>,
}

impl<'a> Planner<'a> {
    /// Returns the plan, or every reason why the workload cannot keep its behavior.
    pub(super) fn plan(
        &mut self,
        owner: &'a Owner<'a>,
        candidate: Candidate<'a>,
    ) -> Result<Plan<'a>, Vec<Refusal>> {
        let Candidate {
            container,
            recipe,
            image,
            mut command,
            selection,
        } = candidate;
        let (flags, inventory) = (&self.arguments.program, self.inventory);
        let config = image.ok().map(|it| &it.config);
        let mut refusals = selection.refusals(inventory, owner, container, &self.arguments.files);
        refusals.extend(taken(owner, container));
        refusals.extend(network::blocking_policy(owner));
        if flags.user.is_some_and(|it| it.uid == 0) && forbids_root(&owner.spec, container) {
            refusals.push(Refusal::RootForbidden);
        }

        let has_command = has_command(flags, container);
        let declared = declared_user(flags, &owner.spec, container);
        let user = declared
            .or(config.map(|it| User::parse(it.user())))
            .unwrap_or(User::Unknown);
        match image {
            Err(error) if !has_command => {
                refusals.push(Refusal::UnknownEntrypoint(error.to_string()));
            }
            Err(error) if declared.is_none() => {
                refusals.push(Refusal::UnknownUser(error.to_string()));
            }
            _ if command.words().first().is_none_or(|it| it.starts_with('-')) => {
                refusals.push(Refusal::NoCommand);
            }
            _ => {}
        }

        let (name, new_name) = self.names(owner);
        let port = Port::main(&network::ports(owner, container));
        let recipe = recipe.map(|it| recipe::without_replaced(it, flags));
        if let Some(recipe) = &recipe {
            refusals.extend(
                recipe::replace_command(recipe, flags, container, &selection, port, &mut command)
                    .err(),
            );
        }
        let place = Place {
            owner,
            container,
            user,
            name: &name,
        };
        let layout = Layout::new(&selection, &place, &mut command, &mut refusals);
        let applied = Applied::new(
            recipe.as_ref(),
            flags,
            &selection,
            &layout,
            port,
            &mut command,
        );
        // The requirements of a recipe are about the whole command, and about all files.
        let lacks_files = refusals
            .iter()
            .any(|it| matches!(it, Refusal::MissingConfigMap(_)));
        if (has_command || image.is_ok()) && !lacks_files {
            refusals.extend(applied.refusals(flags, &selection, &command, container));
        }

        let health = probes::health_check(flags.health_check.as_ref(), container, port);
        let account = Account::new(inventory, owner, container, user, &selection, &new_name);
        let ((health_check, health_origin), account, service) =
            match (health, account, Service::new(inventory, owner, &new_name)) {
                (Ok(health), Ok(account), Ok(service)) if refusals.is_empty() => {
                    (health, account, service)
                }
                (health, account, service) => {
                    refusals.extend(
                        [health.err(), account.err(), service.err()]
                            .into_iter()
                            .flatten(),
                    );
                    return Err(refusals);
                }
            };
        // Kubernetes keeps sending the image's signal.
        let stop_signal = (flags.stop_signal.as_deref())
            .or(config.and_then(|it| it.stop_signal()))
            .or(applied.recipe.stop_signal.as_deref());
        Ok(Plan {
            adds_tmp: !applied.scripts.is_empty() && place.lacks_temporary_directory(),
            owner,
            container,
            name,
            new_name,
            command,
            user,
            is_image_user: declared.is_none(),
            stop_signal: stop_signal.map(|it| it.trim_start_matches("SIG").to_owned()),
            secrets: if applied.reload.reloads() {
                self.secrets(owner, container)
            } else {
                Vec::new()
            },
            selection,
            layout,
            recipe: applied,
            health_check,
            health_origin,
            liveness: Liveness::new(&owner.spec, container),
            account,
            service,
            unreadable_image: match (image, &flags.stop_signal) {
                (Err(error), None) => Some(error.to_string()),
                _ => None,
            },
        })
    }

    /// Returns the workload's name as a DNS label, and a free name for a Service, an account and a ConfigMap.
    fn names(&mut self, owner: &Owner<'a>) -> (String, String) {
        // A Service's name starts with a letter. The length leaves room for an overlay's prefix.
        let name = owner
            .name()
            .trim_start_matches(|c: char| !c.is_ascii_lowercase());
        let name: String = name.replace('.', "-").chars().take(40).collect();
        let name = Some(name.trim_end_matches('-'))
            .filter(|it| !it.is_empty())
            .unwrap_or("app");
        let mut free = format!("{name}-kubesup");
        for number in 2_u32.. {
            let mut kinds = ["Service", "ServiceAccount", "ConfigMap"].into_iter();
            let exists =
                kinds.any(|kind| self.inventory.find(kind, owner.namespace, &free).is_some());
            if !exists && self.new_names.insert((owner.namespace, free.clone())) {
                break;
            }
            free = format!("{name}-kubesup-{number}");
        }
        (name.to_owned(), free)
    }

    /// Returns the mounted Secrets that the kubelet updates.
    fn secrets(&self, owner: &'a Owner<'a>, container: &'a Container) -> Vec<(&'a str, PathBuf)> {
        let mounts = container.volume_mounts.iter().flatten();
        let whole = mounts.filter(|it| {
            [&it.sub_path, &it.sub_path_expr]
                .into_iter()
                .flatten()
                .all(String::is_empty)
        });
        let secrets = whole.filter_map(|mount| {
            let name = volume_of(owner, mount)?
                .secret
                .as_ref()?
                .secret_name
                .as_deref()?;
            let is_hashed = self
                .hashed
                .contains(&("Secret".to_owned(), name.to_owned()));
            (!is_hashed && !mount.mount_path.contains(',')).then(|| (name, mount_path(mount)))
        });
        secrets.collect()
    }
}

/// Returns a refusal for each name and path of the Pod that kubesup needs.
fn taken(owner: &Owner<'_>, container: &Container) -> Vec<Refusal> {
    let volumes = owner
        .spec
        .volumes
        .iter()
        .flatten()
        .map(|it| ("the volume", &it.name));
    let containers = owner.containers().map(|it| ("the container", &it.name));
    let names = volumes
        .chain(containers)
        .filter(|(_, name)| RESERVED_NAMES.iter().any(|it| name.starts_with(it)));
    let mounts = container
        .volume_mounts
        .iter()
        .flatten()
        .map(|it| ("the mountPath", &it.mount_path));
    let paths = mounts.filter(|(_, path)| path.starts_with(RESERVED_PATH));
    names
        .chain(paths)
        .map(|(kind, name)| Refusal::Taken(format!("{kind} {name}")))
        .collect()
}
