//! Implements `kubesup leader`: finds the group's Lease, and shows the leader or transfers leadership.

pub mod arguments;

use std::io::Write as _;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use serde_json::{Value, json};

use super::inspect::{Asked, in_cluster, print};
use super::live::arguments::Output;
use super::live::{Failure, NOT_WELL, document, ended};
use crate::app::{self, StartError, Surroundings};
use crate::commands::leader::arguments::{Action, Arguments};
use kubesup_cluster::outside::{self, Given, Way};
use kubesup_cluster::transfer::{GroupLease, TransferError};
use kubesup_cluster::{access, client, lease, timeouts::Timeouts};
use kubesup_common::printable;
use kubesup_common::settings::{Key, Layer, Origin, Topology, lease_name};
use kubesup_election::HolderIdentity;

/// Shows the leader or transfers leadership.
pub async fn leader(arguments: Arguments, surroundings: Surroundings) -> Result<i32, StartError> {
    ended(answer(&arguments, &surroundings).await)
}

async fn answer(arguments: &Arguments, surroundings: &Surroundings) -> Result<i32, Failure> {
    let (lead, server) = find(arguments, surroundings).await?;
    let done = match &arguments.action {
        Action::Show(output) => show(&lead, *output).await,
        Action::Transfer { to, longest } => transfer(&lead, to.as_deref(), *longest).await,
    };
    done.map_err(|failure| match failure {
        Failure::Ask(why) => Failure::Ask(format!("{why} (server: {server})")),
        other => other,
    })
}

impl From<TransferError> for Failure {
    fn from(error: TransferError) -> Failure {
        if error.is_answer() {
            Failure::NotDone(error.to_string())
        } else {
            Failure::Ask(error.to_string())
        }
    }
}

async fn transfer(lead: &GroupLease, to: Option<&str>, longest: Duration) -> Result<i32, Failure> {
    if let Some(pod) = to {
        there(lead, pod).await?;
    }
    let asked = match lead.ask(to).await? {
        Ok(asked) => asked,
        Err((leader, term)) => {
            let (lease, is_renewed) = lead.watched().await?;
            let now = HolderIdentity::parse(&lease::record(&lease).holder);
            if now.is_none_or(|now| now.pod != leader.pod) {
                return Err(Failure::NotDone(format!(
                    "{} just lost leadership; try again",
                    printable::line(&leader.pod)
                )));
            }
            let leader = printable::line(&leader.pod);
            if !is_renewed {
                return Err(Failure::NotDone(format!(
                    "{leader} holds the Lease in term {term} but is not renewing it; check that the Pod is running"
                )));
            }
            print(&format!("{leader} is already the leader in term {term}\n"))?;
            return Ok(0);
        }
    };
    let (from, term) = (printable::line(&asked.from.pod), asked.transfer.term);
    print(&format!(
        "requested that {from} step down in term {term}\n"
    ))?;
    let outcome = lead.wait(&asked, longest).await?;
    let (leader, term) = (printable::line(&outcome.pod), outcome.term);
    print(&format!("{leader} is the leader in term {term}\n"))?;
    if outcome.as_asked {
        return Ok(0);
    }
    Err(Failure::NotDone(match to {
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
    surroundings: &Surroundings,
) -> Result<(GroupLease, String), Failure> {
    let name = match (&arguments.lease, &arguments.service) {
        (Some(lease), _) => Some(lease.clone()),
        (None, Some(service)) => {
            let group = arguments.group.as_deref().unwrap_or("default");
            Some(lease_name(service, group))
        }
        (None, None) => None,
    };
    match name {
        Some(lease) => named(arguments, surroundings, lease).await,
        None => own(arguments, surroundings).await,
    }
}

async fn named(
    arguments: &Arguments,
    surroundings: &Surroundings,
    lease: String,
) -> Result<(GroupLease, String), Failure> {
    let environment = &surroundings.environment;
    let namespace = arguments.given.namespace.as_ref();
    let given = Given {
        namespace: namespace.or(environment.get("POD_NAMESPACE")).cloned(),
        ..arguments.given.clone()
    };
    let ask = |error: client::ClientError| Failure::Ask(error.to_string());
    let Way { access, namespace } = outside::own(&given, environment).map_err(ask)?;
    let server = access.to_string();
    let connection = client::connect(access, Timeouts::default()).await;
    let client = connection.map_err(ask)?.client();
    let lead = GroupLease {
        client,
        namespace,
        lease,
    };
    Ok((lead, server))
}

/// Finds this Pod's Lease as `kubesup run` would.
async fn own(
    arguments: &Arguments,
    surroundings: &Surroundings,
) -> Result<(GroupLease, String), Failure> {
    const OR: &str = "or specify the group with --service SERVICE [--group GROUP] or --lease NAME";
    let mut flags = Layer::new(Origin::Flag);
    if let Some(group) = &arguments.group {
        flags = flags.with(Key::Group, group.clone());
    }
    let Given {
        kubeconfig,
        context,
        namespace,
    } = arguments.given.clone();
    let run = app::Arguments {
        namespace,
        kubeconfig,
        context,
        flags,
        ..app::Arguments::default()
    };
    let asked = in_cluster(&run, surroundings).await;
    let asked = asked.map_err(|error| match error {
        StartError::Usage(lines) | StartError::Problems(lines) => {
            Failure::Ask(format!("{}; {OR}", lines.join("; ")))
        }
        other @ StartError::Unavailable(_) => Failure::Print(other),
    });
    let Asked {
        client,
        server,
        inspected,
    } = asked?;
    let pod = format!("this Pod in namespace {}", inspected.namespace);
    let Some(settings) = &inspected.resolved.settings else {
        let problems = inspected.problems().join("; ");
        return Err(Failure::Ask(format!("{pod}: {problems}")));
    };
    match (settings.topology, &settings.service) {
        (Topology::Leader, Some(service)) => {
            let lead = GroupLease {
                client,
                namespace: inspected.namespace,
                lease: lease_name(service, &settings.group),
            };
            Ok((lead, server))
        }
        _ => Err(Failure::NotDone(format!(
            "{pod} has no leader because the topology is standalone; set topology to leader, {OR}"
        ))),
    }
}

/// Checks that the target Pod exists, because a transfer to a missing Pod only delays the election.
async fn there(lead: &GroupLease, pod: &str) -> Result<(), Failure> {
    let namespace = &lead.namespace;
    match access::pod(lead.client.clone(), namespace, pod).await {
        Ok(Some(_)) => Ok(()),
        Ok(None) => Err(Failure::NotDone(format!(
            "cannot find Pod {namespace}/{pod}; list the Pods with kubectl get pods -n {namespace}"
        ))),
        Err(reason) => {
            // A user who can update the Lease may lack permission to read Pods.
            let _ = writeln!(
                std::io::stderr(),
                "kubesup: warning: cannot determine whether Pod {namespace}/{pod} exists: {}",
                printable::line(&reason.to_string())
            );
            Ok(())
        }
    }
}

async fn show(lead: &GroupLease, output: Output) -> Result<i32, Failure> {
    let (lease, is_renewed) = lead.watched().await?;
    let holder = if is_renewed {
        Holder::Renews
    } else {
        Holder::Silent
    };
    match output {
        Output::Table | Output::Wide => print(&text(&lead.object(), &lease, holder, output))?,
        Output::Json | Output::Yaml => {
            document(&account(&lead.object(), &lease, holder).to_string(), output)?;
        }
    }
    let held = !lease::record(&lease).holder.is_empty() || lease::foreign(&lease).is_some();
    let is_led = held && holder == Holder::Renews;
    Ok(if is_led { 0 } else { NOT_WELL })
}

/// Whether the holder of the Lease is active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Holder {
    /// The holder renews the Lease, or the Lease has no holder.
    Renews,
    /// The holder stopped renewing the Lease, and no other member has acquired it.
    Silent,
}

fn text(object: &str, lease: &Lease, holder: Holder, output: Output) -> String {
    let record = lease::record(lease);
    let leader = match (HolderIdentity::parse(&record.holder), lease::foreign(lease)) {
        (Some(holder), _) => holder.pod,
        (None, Some(foreign)) => format!("{foreign} (not kubesup)"),
        (None, None) if record.is_released() => format!("none (released in term {})", record.term),
        (None, None) => "nobody".to_owned(),
    };
    let leader = match holder {
        Holder::Renews => leader,
        Holder::Silent => format!("none ({leader} holds the Lease but is not renewing it)"),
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
    let time = spec.acquire_time.as_ref().filter(|_| !holder.is_empty())?;
    Some(time.0.to_string())
}

fn renewed(lease: &Lease) -> Option<String> {
    let time = lease.spec.as_ref()?.renew_time.as_ref()?;
    Some(time.0.to_string())
}

fn account(object: &str, lease: &Lease, is_held: Holder) -> Value {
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
        "is_renewed": is_held == Holder::Renews,
        "lease_seconds": record.duration.as_secs(),
        "transfer": record.transfer.map(|transfer| json!({"term": transfer.term, "to": transfer.to})),
    })
}
