//! Plans the adoption of all workloads, and collects the patches and the new objects.

use std::collections::BTreeSet;

use kubesup_manifests::yaml;
use serde_json::{Value, json};

use super::arguments::Arguments;
use super::candidate::{self, Images};
use super::inventory::{Inventory, Owner};
use super::patch::{self, Patch};
use super::plan::{Plan, Planner};
use super::refusal::{Refusal, Skip};
use super::view::{Naming, View};
use super::{merge, network};
use crate::StartError;
use crate::commands::rbac;

/// The changes to the manifests.
pub(super) struct Changes<'a> {
    pub(super) workloads: Vec<Change<'a>>,
    /// The workloads that stay as they are.
    pub(super) skipped: Vec<(&'a Owner<'a>, Skip)>,
    /// The YAML documents of the Services, the scripts and the copied bindings.
    pub(super) objects: Vec<String>,
    /// The YAML documents of `kubesup rbac`.
    pub(super) rbac: Vec<String>,
}

/// The change to one workload.
pub(super) struct Change<'a> {
    pub(super) plan: Plan<'a>,
    pub(super) patch: Patch,
    /// The workload after the patch.
    pub(super) result: Value,
}

/// Returns the workloads that the arguments select.
pub(super) fn selected<'a>(
    arguments: &Arguments,
    inventory: &'a Inventory<'a>,
    naming: &Naming,
) -> Result<Vec<&'a Owner<'a>>, StartError> {
    let all = inventory.owners.iter().filter(|it| it.kind().is_some());
    let id = |owner: &Owner<'_>, name: &str| {
        format!("{}/{name}", owner.kind().map_or("", |it| it.resource()))
    };
    let ids = |owner: &Owner<'_>| {
        [
            id(owner, owner.name()),
            id(owner, &naming.outer(owner.name())),
        ]
    };
    let wanted = arguments.workloads.iter();
    let wanted: BTreeSet<_> = wanted
        .map(|it| format!("{:?}/{}", it.kind, it.name).to_lowercase())
        .collect();
    let owners: Vec<_> = all
        .filter(|it| wanted.is_empty() || ids(it).iter().any(|id| wanted.contains(id)))
        .collect();
    let found: BTreeSet<_> = owners.iter().flat_map(|it| ids(it)).collect();
    let missing = wanted.difference(&found);
    let mut problems: Vec<_> = missing
        .map(|it| format!("cannot find {it} in the manifests; check its kind and its name"))
        .collect();
    if owners.is_empty() && problems.is_empty() {
        problems.push(
            "cannot find a Deployment, a StatefulSet or a DaemonSet of apps/v1 in the manifests"
                .to_owned(),
        );
    }
    if problems.is_empty() {
        Ok(owners)
    } else {
        Err(StartError::Problems(problems))
    }
}

impl<'a> Changes<'a> {
    /// Returns the changes, or each reason why a workload cannot be adopted.
    pub(super) fn new(
        mut planner: Planner<'a>,
        owners: &[&'a Owner<'a>],
        images: &'a Images,
        view: &View,
        naming: &Naming,
    ) -> Result<Changes<'a>, StartError> {
        let arguments = planner.arguments;
        let (mut plans, mut skipped, mut problems) = (Vec::new(), Vec::new(), Vec::new());
        let problem = |owner: &Owner<'_>, cause: &dyn ToString| {
            format!("cannot adopt {}: {}", owner.title(), cause.to_string())
        };
        for owner in owners {
            let result = match candidate::find(arguments, planner.inventory, images, owner)
                .map(<[_; 1]>::try_from)
            {
                Ok(Ok([only])) => planner.plan(owner, only),
                Ok(Err(several)) => {
                    let names: Vec<_> = several
                        .iter()
                        .map(|it| it.container.name.as_str())
                        .collect();
                    Err(vec![Refusal::SeveralContainers(names.join(" and "))])
                }
                Err(skip) => {
                    skipped.push((*owner, skip));
                    continue;
                }
            };
            match result {
                Ok(plan) => plans.push(plan),
                Err(refusals) => problems.extend(refusals.iter().map(|it| problem(owner, it))),
            }
        }
        let is_adopted = |(_, skip): &&(_, Skip)| matches!(skip, Skip::Adopted);
        let has_result =
            !plans.is_empty() || !problems.is_empty() || skipped.iter().any(|it| is_adopted(&it));
        if !has_result || !arguments.workloads.is_empty() {
            let unwanted = skipped.iter().filter(|it| !is_adopted(it));
            problems.extend(unwanted.map(|(owner, skip)| problem(owner, skip)));
        }
        problems.dedup();
        if let (Some(plan), false) = (plans.first(), problems.is_empty()) {
            problems.push(format!(
                "changed nothing; to adopt only the other workloads, name them, as in {}",
                super::summary::argument(plan, naming)
            ));
        }
        if !problems.is_empty() {
            return Err(StartError::Problems(problems));
        }
        if plans.len() > 1 && arguments.describe_one_program() {
            return Err(StartError::Usage(vec![format!(
                "cannot apply a command, a check, a reload or a user to {} workloads; name one as KIND/NAME",
                plans.len()
            )]));
        }
        let objects = plans
            .iter()
            .flat_map(patch::objects)
            .map(|it| yaml::write(&it))
            .collect();
        let workloads = plans.into_iter().map(|plan| {
            let patch = Patch::new(&plan, &arguments.program, naming)?;
            let mut result = plan.owner.object.clone();
            merge::apply(&mut result, &patch.value);
            Ok(Change {
                plan,
                patch,
                result,
            })
        });
        let workloads = workloads.collect::<Result<Vec<_>, StartError>>()?;
        let rbac = rbac_documents(&workloads, view)?;
        Ok(Changes {
            workloads,
            skipped,
            objects,
            rbac,
        })
    }
}

fn rbac_documents(workloads: &[Change<'_>], view: &View) -> Result<Vec<String>, StartError> {
    if workloads.is_empty() {
        return Ok(Vec::new());
    }
    // An autoscaler can make a group large, which needs another rule.
    let autoscalers = view
        .objects
        .iter()
        .filter(|it| it.pointer("/spec/scaleTargetRef").is_some());
    let results = workloads.iter().map(|it| &it.result);
    // An account that the Pods keep exists, even if the manifests lack it.
    let kept = workloads
        .iter()
        .map(|it| &it.plan)
        .filter(|it| it.account.previous.is_none());
    let accounts = kept.map(|plan| {
        let metadata = network::metadata(plan.owner, &plan.account.name);
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}).to_string()
    });
    let input: String = autoscalers
        .chain(results)
        .map(Value::to_string)
        .chain(accounts)
        .collect();
    rbac::documents(&rbac::Input::parse(&input)?, false, None)
}
