//! Implements `kubesup diff`: reads a checkout and the cluster, and prints how the Pods differ from that checkout.

pub mod arguments;
mod comparison;
mod template;

use arguments::Arguments;
use comparison::{Comparison, Outcome};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt as _;
use kubesup_cluster::access;
use kubesup_cluster::rollout::ErrorKind;
use kubesup_cluster::workload::Workloads;
use kubesup_manifests::{ObjectIndex, Objects};
use kubesup_render::package::problems::Problems;
use kubesup_rollout::{ConfigMapRevision, Contents, WorkloadRef};
use kubesup_settings::{ObjectKind, Settings, printable};
use kubesup_state::{config_map_content, rbac, secret_content};

use super::failure::{EXIT_QUERY_FAILED, Failure, exit_code, print_error};
use super::group_target::{self, GroupTarget};
use super::inspect::{Inspected, load_manifests};
use super::live::output::{color_mode, print_escaped};
use super::rollout::revisions::Revisions;
use super::{pod_references, workload_argument};
use crate::{ProcessEnv, StartError, error, inputs};

/// Prints the differences, and returns the exit status of `kubectl diff`.
pub async fn diff(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    match exit_code(Box::pin(execute(&arguments, &process_env)).await) {
        // Status 1 is reserved for a difference.
        Err(problems @ StartError::Problems(_)) => {
            error::report("kubesup", "diff", &problems);
            Ok(EXIT_QUERY_FAILED)
        }
        result => result,
    }
}

async fn execute(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, Failure> {
    if let Some(directory) = arguments.unbuilt_kustomization() {
        return Err(Failure::Query(format!(
            "cannot compare {} with -f: it has a kustomization; use -k instead",
            directory.display()
        )));
    }
    let target = group_target::connect(&arguments.cluster_options(), process_env).await?;
    let (objects, users) = load(arguments, &target.namespace)?;
    let index = ObjectIndex::new(&objects);
    let mut worst = None;
    for user in &users {
        let owner = user.subject.pod.owner_references().first();
        let owner = owner.filter(|it| it.api_version.starts_with("apps/"));
        let owner = owner.map(|it| workload_argument::parse(&format!("{}/{}", it.kind, it.name)));
        let Some(Ok(reference)) = owner else {
            print_error(&format!(
                "warning: skipped {}, which has no history",
                user.name()
            ));
            continue;
        };
        let target = GroupTarget {
            namespace: user.namespace.clone(),
            ..target.clone()
        };
        let checkout = Checkout::new(user, &index, reference)?;
        let outcome = match Box::pin(checkout.compare(&target, arguments, process_env)).await {
            Ok(comparison) => {
                print_escaped(&comparison.text(&user.subject.object, color_mode(process_env)))?;
                comparison.outcome()
            }
            Err(failure) => {
                let revision = ConfigMapRevision::new(checkout.config_maps);
                let line = comparison::heading(&user.subject.object, &revision);
                print_escaped(&format!("{}\n", printable::line(&line)))?;
                exit_code(Err(target.name_server(failure)))?;
                Outcome::Unknown
            }
        };
        worst = worst.max(Some(outcome));
    }
    let message = "cannot compare: the manifests have no Deployment, StatefulSet or DaemonSet that uses kubesup";
    let worst = worst.ok_or_else(|| Failure::Query(message.to_owned()))?;
    Ok(worst.exit_status())
}

/// Loads the manifests, and returns the containers that use kubesup. The caller's variables set nothing in them.
fn load(arguments: &Arguments, namespace: &str) -> Result<(Objects, Vec<Inspected>), StartError> {
    let given = inputs::Arguments {
        manifests: arguments.paths(),
        recursive: arguments.recursive,
        namespace: Some(namespace.to_owned()),
        ..inputs::Arguments::default()
    };
    let loaded = load_manifests(&given, &ProcessEnv::default())?;
    if !loaded.errors.is_empty() {
        return Err(StartError::Problems(
            Problems::of(loaded.errors).into_lines(),
        ));
    }
    let users = loaded.users;
    let users = users.map_err(|finding| StartError::Problems(vec![finding.summary()]))?;
    Ok((loaded.objects, users))
}

/// What the checkout specifies for one workload.
struct Checkout<'a> {
    user: &'a Inspected,
    reference: WorkloadRef,
    settings: &'a Settings,
    /// The checkout's ConfigMaps that the settings name, which make up its revision.
    config_maps: Contents,
    /// The checkout's other ConfigMaps that the Pod refers to.
    mounted_config_maps: Contents,
    /// The checkout's Secrets that the settings name, or that the Pod refers to.
    secrets: Contents,
}

impl<'a> Checkout<'a> {
    fn new(
        user: &'a Inspected,
        index: &ObjectIndex<'_>,
        reference: WorkloadRef,
    ) -> Result<Checkout<'a>, StartError> {
        let settings = user.resolved.settings.as_ref();
        let settings = settings.ok_or_else(|| StartError::Problems(user.problems()))?;
        let objects = index.named_by(&user.subject.pod, settings);
        let references = pod_references::of(&user.subject.pod);
        let [live, secret_names] =
            [ObjectKind::ConfigMap, ObjectKind::Secret].map(|kind| rbac::names(settings, kind));
        let (config_maps, mut mounted_config_maps): (Contents, Contents) =
            (objects.config_maps.iter())
                .map(|it| (it.name_any(), config_map_content(it)))
                .partition(|(name, _)| live.contains(name));
        mounted_config_maps
            .retain(|name, _| references.contains(&(ObjectKind::ConfigMap, name.clone())));
        let mut secrets: Contents = (objects.secrets.iter())
            .map(|it| (it.name_any(), secret_content(it)))
            .collect();
        secrets.retain(|name, _| {
            secret_names.contains(name) || references.contains(&(ObjectKind::Secret, name.clone()))
        });
        Ok(Checkout {
            user,
            reference,
            settings,
            config_maps,
            mounted_config_maps,
            secrets,
        })
    }

    /// Reads the workload's objects, and compares them with the checkout.
    async fn compare(
        &self,
        target: &GroupTarget,
        arguments: &Arguments,
        process_env: &ProcessEnv,
    ) -> Result<Comparison, Failure> {
        let workloads = Workloads::new(target.client.clone(), &target.namespace);
        let workload = match workloads.read(&self.reference).await {
            Err(error) if error.kind == ErrorKind::Missing => {
                let revision = ConfigMapRevision::new(self.config_maps.clone());
                return Ok(Comparison::without_workload(revision));
            }
            result => result?,
        };
        let flags = arguments.workload_flags(self.reference.clone());
        let own = (&self.settings.service, &self.settings.group);
        let has_same_group = |it: &Settings| (&it.service, &it.group) == own;
        let revisions =
            Revisions::read(target, workload, has_same_group, &flags, process_env).await?;
        let missing = self.read_missing(&revisions).await?;
        let mut comparison = Comparison::new(&self.config_maps, missing, &revisions);
        comparison.add_template(&self.user.subject.pod, &revisions);
        for (name, wanted) in &self.secrets {
            let live = access::read::<Secret>(target.client.clone(), &target.namespace, name).await;
            let live = live.map(|it| it.as_ref().map(secret_content));
            comparison.add_object(&format!("Secret {name}"), wanted, live);
        }
        for (name, wanted) in &self.mounted_config_maps {
            let live =
                access::read::<ConfigMap>(target.client.clone(), &target.namespace, name).await;
            let live = live.map(|it| it.as_ref().map(config_map_content));
            comparison.add_object(&format!("ConfigMap {name}"), wanted, live);
        }
        Ok(comparison)
    }

    /// Reads the ConfigMaps that the Pods would use, and that the checkout lacks. An apply keeps those.
    async fn read_missing(&self, revisions: &Revisions) -> Result<Contents, Failure> {
        let of_template = rbac::names(&revisions.settings, ObjectKind::ConfigMap);
        let of_image =
            (revisions.group.config_maps.iter()).filter(|name| !of_template.contains(name));
        let mut names = rbac::names(self.settings, ObjectKind::ConfigMap);
        names.extend(of_image.cloned());
        names.retain(|name| !self.config_maps.contains_key(name));
        let missing = revisions.rollout.read_config_maps(&names).await?;
        Ok(missing.contents().clone())
    }
}
