//! Implements `kubesup leader`: finds the group's Lease, and shows the leader or transfers leadership.

pub mod arguments;

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kubesup_cluster::transfer::{GroupLease, TransferError};
use kubesup_cluster::{access, lease};
use kubesup_election::HolderIdentity;
use kubesup_settings::lease_name;
use kubesup_settings::printable;
use serde_json::{Value, json};

use super::failure::{EXIT_FAILURE, Failure, exit_code, print_error};
use super::group_target;
use super::inspect::print;
use super::live::arguments::Output;
use super::live::output::document;
use crate::commands::leader::arguments::{Action, Arguments};
use crate::{ProcessEnv, StartError};

/// Shows the leader or transfers leadership.
pub async fn leader(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    exit_code(execute(&arguments, &process_env).await)
}

async fn execute(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, Failure> {
    let (group_lease, server) = find(arguments, process_env).await?;
    let done = match &arguments.action {
        Action::Show(output) => show(&group_lease, *output).await,
        Action::Transfer { to, timeout } => transfer(&group_lease, to.as_deref(), *timeout).await,
    };
    done.map_err(|failure| match failure {
        Failure::Query(reason) => Failure::Query(format!("{reason} (server: {server})")),
        other => other,
    })
}

impl From<TransferError> for Failure {
    fn from(error: TransferError) -> Failure {
        if error.is_group_state() {
            Failure::Unsuccessful(error.to_string())
        } else {
            Failure::Query(error.to_string())
        }
    }
}

async fn transfer(
    group_lease: &GroupLease,
    to: Option<&str>,
    timeout: Duration,
) -> Result<i32, Failure> {
    if let Some(pod) = to {
        ensure_pod_exists(group_lease, pod).await?;
    }
    let response = match group_lease.request_transfer(to).await? {
        Ok(response) => response,
        Err((leader, term)) => {
            let (lease, is_renewed) = group_lease.read_with_liveness().await?;
            let now = HolderIdentity::parse(&lease::record(&lease).holder);
            if now.is_none_or(|now| now.pod != leader.pod) {
                return Err(Failure::Unsuccessful(format!(
                    "{} just lost leadership; try again",
                    printable::line(&leader.pod)
                )));
            }
            let leader = printable::line(&leader.pod);
            if !is_renewed {
                return Err(Failure::Unsuccessful(format!(
                    "{leader} holds the Lease in term {term} but is not renewing it; check that the Pod is running"
                )));
            }
            print(&format!("{leader} is already the leader in term {term}\n"))?;
            return Ok(0);
        }
    };
    let (from, term) = (printable::line(&response.from.pod), response.transfer.term);
    print(&format!("requested that {from} step down in term {term}\n"))?;
    let outcome = group_lease.wait(&response, timeout).await?;
    let (leader, term) = (printable::line(&outcome.pod), outcome.term);
    print(&format!("{leader} is the leader in term {term}\n"))?;
    if outcome.as_requested {
        return Ok(0);
    }
    Err(Failure::Unsuccessful(match to {
        Some(to) => format!(
            "{to} did not become the leader because it was ineligible or not running; check its log and \
             /readyz?verbose"
        ),
        None => format!(
            "{from} is the leader again because no other member was eligible; check the members' logs and \
             /readyz?verbose"
        ),
    }))
}

/// Returns the Lease from the flags, or otherwise this Pod's Lease, and a description of the API server.
async fn find(
    arguments: &Arguments,
    process_env: &ProcessEnv,
) -> Result<(GroupLease, String), Failure> {
    const ALTERNATIVE: &str = "or specify the group with --service SERVICE [--group GROUP], --lease NAME or a workload such as statefulset/db";
    let flags = &arguments.flags;
    let (options, group) = (&flags.cluster_options(), flags.group.as_deref());
    let name = match (&arguments.lease, &flags.service) {
        (Some(lease), _) => Some(lease.clone()),
        (None, Some(service)) => Some(lease_name(service, group.unwrap_or("default"))),
        (None, None) => None,
    };

    let (target, lease) = if let Some(lease) = name {
        (group_target::connect(options, process_env).await?, lease)
    } else if let Some(workload) = &flags.workload {
        let target = group_target::connect(options, process_env).await?;
        let found = target.group_of(workload, group).await;
        let found = found.map_err(|error| target.name_server(error.into()))?;
        (target, lease_name(&found.service, &found.group))
    } else {
        let (target, settings) =
            group_target::this_pod(options, group, process_env, ALTERNATIVE).await?;
        let lease = settings.lease_name().ok_or_else(|| {
            Failure::Unsuccessful(format!(
                "this Pod in namespace {} has no leader because the topology is standalone; set topology to \
                 leader, {ALTERNATIVE}",
                target.namespace
            ))
        })?;
        (target, lease)
    };
    let group_lease = GroupLease {
        client: target.client,
        namespace: target.namespace,
        lease,
    };
    Ok((group_lease, target.server))
}

/// Checks that the target Pod exists, because a transfer to a missing Pod only delays the election.
async fn ensure_pod_exists(group_lease: &GroupLease, pod: &str) -> Result<(), Failure> {
    let namespace = &group_lease.namespace;
    match access::pod(group_lease.client.clone(), namespace, pod).await {
        Ok(Some(_)) => Ok(()),
        Ok(None) => Err(Failure::Unsuccessful(format!(
            "cannot find Pod {namespace}/{pod}; list the Pods with kubectl get pods -n {namespace}"
        ))),
        Err(reason) => {
            // A user who can update the Lease may lack permission to read Pods.
            print_error(&format!(
                "warning: cannot determine whether Pod {namespace}/{pod} exists: {reason}"
            ));
            Ok(())
        }
    }
}

async fn show(group_lease: &GroupLease, output: Output) -> Result<i32, Failure> {
    let (lease, is_renewed) = group_lease.read_with_liveness().await?;
    let holder = if is_renewed {
        HolderState::Active
    } else {
        HolderState::Inactive
    };
    match output {
        Output::Table | Output::Wide => {
            print(&text(&group_lease.object(), &lease, holder, output))?;
        }
        Output::Json | Output::Yaml => {
            document(
                &to_json(&group_lease.object(), &lease, holder).to_string(),
                output,
            )?;
        }
    }
    let held = !lease::record(&lease).holder.is_empty() || lease::foreign(&lease).is_some();
    let has_leader = held && holder == HolderState::Active;
    Ok(if has_leader { 0 } else { EXIT_FAILURE })
}

/// Whether the holder of the Lease is active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HolderState {
    /// The holder renews the Lease, or the Lease has no holder.
    Active,
    /// The holder stopped renewing the Lease, and no other member has acquired it.
    Inactive,
}

fn text(object: &str, lease: &Lease, holder: HolderState, output: Output) -> String {
    let record = lease::record(lease);
    let leader = match (HolderIdentity::parse(&record.holder), lease::foreign(lease)) {
        (Some(holder), _) => holder.pod,
        (None, Some(foreign)) => format!("{foreign} (not kubesup)"),
        (None, None) if record.is_released() => format!("none (released in term {})", record.term),
        (None, None) => "none".to_owned(),
    };
    let leader = match holder {
        HolderState::Active => leader,
        HolderState::Inactive => format!("none ({leader} holds the Lease but is not renewing it)"),
    };
    // These values are untrusted, because any client that can update the Lease controls them.
    let (object, leader) = (printable::line(object), printable::line(&leader));
    let mut lines = vec![
        format!("lease     {object}"),
        format!("leader    {leader}"),
        format!("term      {}", record.term),
    ];
    if output == Output::Wide && !record.holder.is_empty() {
        lines.push(format!("holder    {}", printable::line(&record.holder)));
    }
    if let Some(acquired) = acquired(lease) {
        lines.push(format!("since     {acquired}"));
    }
    if let Some(renewed) = renewed(lease) {
        let seconds = record.duration.as_secs();
        lines.push(format!("renewed   {renewed}, for {seconds}s"));
    }
    if let Some(transfer) = record
        .transfer
        .filter(|transfer| transfer.term == record.term)
    {
        let to = match transfer.to.as_str() {
            "" => "any other member",
            to => to,
        };
        lines.push(format!("transfer  requested to {}", printable::line(to)));
    }
    lines.push(String::new());
    lines.join("\n")
}

/// Returns the time at which the holder acquired the Lease, or `None` if the Lease has no holder.
fn acquired(lease: &Lease) -> Option<String> {
    let spec = lease.spec.as_ref()?;
    let holder = spec.holder_identity.as_deref().unwrap_or_default();
    if holder.is_empty() {
        return None;
    }
    let time = spec.acquire_time.as_ref()?;
    Some(time.0.to_string())
}

fn renewed(lease: &Lease) -> Option<String> {
    let time = lease.spec.as_ref()?.renew_time.as_ref()?;
    Some(time.0.to_string())
}

fn to_json(object: &str, lease: &Lease, holder_state: HolderState) -> Value {
    let record = lease::record(lease);
    let leader = HolderIdentity::parse(&record.holder);
    let holder = lease::foreign(lease).unwrap_or_else(|| record.holder.clone());
    json!({
        "lease": object,
        "holder": holder,
        "leader": leader.map(|leader| json!({
            "pod": leader.pod, "container": leader.container, "uid": leader.uid,
        })),
        "term": record.term,
        "released": record.is_released(),
        "since": acquired(lease),
        "renewed": renewed(lease),
        "is_renewed": holder_state == HolderState::Active,
        "lease_seconds": record.duration.as_secs(),
        "transfer": record.transfer.map(|transfer| json!({"term": transfer.term, "to": transfer.to})),
    })
}
