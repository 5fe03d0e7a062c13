//! Loads the Pods and settings for `kubesup check`, `rbac` and `leader`, from a cluster or from manifests.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};
use std::path::PathBuf;

use k8s_openapi::api::core::v1::Pod;

use super::container::{self, Program};
use super::unread;
use crate::app::source::{self, above, given, local_identity};
use crate::app::{Arguments, StartError, Surroundings, layers, package_directory};
use kubesup_check::{Finding, Given, Manifests, Resolved, Rule, Severity, Subject, Written};
use kubesup_cluster::access::{self, AccessError};
use kubesup_cluster::outside::{self, Way};
use kubesup_cluster::{client, timeouts::Timeouts};
use kubesup_common::printable;
use kubesup_common::settings::{Layers, resolve};
use kubesup_manifests::{LoadError, Misfit, Objects, Survey};
use kubesup_render::package::problems::Problems;
use kubesup_state::PodIdentity;

/// A container that runs kubesup, with its settings.
pub(super) struct Inspected {
    pub(super) subject: Subject,
    pub(super) namespace: String,
    pub(super) resolved: Resolved,
    /// All settings layers except the Pod's.
    pub(super) layers: Layers,
    /// The known environment variables of the container.
    pub(super) environment: BTreeMap<String, String>,
    /// The program to run.
    pub(super) program: Program,
    /// The package directory, if available locally.
    pub(super) package: Option<PathBuf>,
}

impl Inspected {
    /// Returns a message for each error in the settings.
    pub(super) fn problems(&self) -> Vec<String> {
        let findings = self.resolved.findings.iter();
        let errors = findings.filter(|finding| finding.severity == Severity::Error);
        errors.map(Finding::line).collect()
    }
}

/// The loaded manifests.
pub(super) struct Folder {
    pub(super) objects: Objects,
    pub(super) manifests: Manifests,
    /// The containers that use kubesup, or a finding that explains their absence.
    pub(super) users: Result<Vec<Inspected>, Finding>,
    /// The load errors.
    pub(super) errors: Vec<LoadError>,
    /// The errors that strict API server validation would report.
    pub(super) refused: Vec<Finding>,
}

/// Where the command runs relative to the Pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum From {
    /// Inside the container.
    Inside,
    /// Outside the container, where its paths may not exist.
    Outside,
}

/// Loads the manifests of `-f` and inspects every container that uses kubesup.
pub(super) fn folder(
    arguments: &Arguments,
    surroundings: &Surroundings,
) -> Result<Folder, StartError> {
    let given = given(arguments, surroundings)?;
    let Survey {
        objects,
        documents,
        mut errors,
    } = kubesup_manifests::survey(&given);
    if !given.files.are_there() {
        return Err(StartError::Usage(Problems::of(errors).into_lines()));
    }
    let namespace = given.wish.namespace.clone();
    let identity = PodIdentity {
        namespace: namespace.unwrap_or_else(|| "default".to_owned()),
        ..local_identity(arguments, surroundings)
    };
    let (written, misfits): (Vec<Written>, Vec<Vec<Misfit>>) = documents
        .into_iter()
        .map(|document| {
            let written = Written {
                file: document.file,
                text: document.text,
                node: document.node,
            };
            (written, document.refused)
        })
        .unzip();
    let manifests = Manifests::new(written, identity.namespace.clone());
    let refused = manifests.objects().iter().zip(&misfits);
    let refused = refused.flat_map(|(object, misfits)| {
        let misfits = misfits.iter();
        misfits.map(|misfit| unread::refused(&manifests, object, misfit))
    });
    let refused = refused.collect();
    let pods = objects.all_pods(&given.wish).unwrap_or_else(|error| {
        errors.push(error);
        Vec::new()
    });
    let subjects = match objects.without_pod() {
        Some(instead) => Err(Finding::bad(Rule::NoPod, instead)),
        None => kubesup_check::subjects(pods, &manifests, identity.container.as_deref()),
    };
    let base = layers(arguments, surroundings, None, &surroundings.environment)?;
    let users = subjects.map(|subjects| {
        let inspect = |subject| {
            inspected(
                subject,
                &identity,
                arguments,
                surroundings,
                &base,
                From::Outside,
            )
        };
        subjects.into_iter().map(inspect).collect()
    });
    Ok(Folder {
        objects,
        manifests,
        users,
        errors,
        refused,
    })
}

/// A Pod that was read from a cluster.
pub(super) struct Asked {
    pub(super) client: kube::Client,
    /// A description of the API server, for messages.
    pub(super) server: String,
    pub(super) inspected: Inspected,
}

/// Reads the Pod from the cluster and inspects it.
pub(super) async fn in_cluster(
    arguments: &Arguments,
    surroundings: &Surroundings,
) -> Result<Asked, StartError> {
    let environment = &surroundings.environment;
    let named = arguments.namespace.as_ref();
    let given = outside::Given {
        kubeconfig: arguments.kubeconfig.clone(),
        context: arguments.context.clone(),
        namespace: named.or(environment.get("POD_NAMESPACE")).cloned(),
    };
    let from = if given.is_own(environment) {
        From::Inside
    } else {
        From::Outside
    };
    let (access, namespace) = match outside::own(&given, environment) {
        Ok(Way { access, namespace }) => (Ok(access), Some(namespace)),
        Err(error) => (Err(error), None),
    };
    // Outside a Pod, the kubeconfig context provides the namespace, as in kubectl.
    let namespace = namespace.filter(|_| from == From::Outside);
    let arguments = &Arguments {
        namespace: namespace.or(arguments.namespace.clone()),
        ..arguments.clone()
    };
    let (access, identity) = source::in_cluster(access, arguments, surroundings)?;
    let server = access.to_string();
    let connection = client::connect(access, Timeouts::default());
    let connection = connection
        .await
        .map_err(|error| StartError::Usage(vec![error.to_string()]))?;
    let client = connection.client();
    let pod = own_pod(&client, &identity, &server).await?;
    let subject = Subject::in_cluster(pod, identity.container.clone());
    let base = layers(arguments, surroundings, None, &surroundings.environment)?;
    let inspected = inspected(subject, &identity, arguments, surroundings, &base, from);
    Ok(Asked {
        client,
        server,
        inspected,
    })
}

async fn own_pod(
    client: &kube::Client,
    identity: &PodIdentity,
    server: &str,
) -> Result<Pod, StartError> {
    let (namespace, name) = (&identity.namespace, &identity.pod_name);
    let problem = match access::pod(client.clone(), namespace, name).await {
        Ok(Some(pod)) => return Ok(pod),
        Ok(None) => format!(
            "not found on {server}; set POD_NAME and POD_NAMESPACE, or pass --pod"
        ),
        Err(error @ AccessError::Forbidden(_)) => {
            let grant = kubesup_check::rbac::PODS.grant(&[]);
            format!("{error}; {grant}; kubesup rbac -f MANIFESTS works without a cluster")
        }
        Err(error) => format!("{error} (server: {server})"),
    };
    Err(StartError::Problems(vec![format!(
        "cannot read Pod {namespace}/{name}: {problem}"
    )]))
}

/// Resolves the settings from the manifest and the caller's flags and environment.
fn inspected(
    subject: Subject,
    identity: &PodIdentity,
    arguments: &Arguments,
    surroundings: &Surroundings,
    base: &Layers,
    from: From,
) -> Inspected {
    let mut container = container::read(&subject);
    // The caller's flags and environment take precedence.
    let above_pod = container.layers.drain(..).chain(base.above_pod.clone());
    let layers = Layers {
        below_pod: base.below_pod.clone(),
        above_pod: above_pod.collect(),
    };
    let mut unknown_variables = container.unknown_variables;
    for line in kubesup_check::unknown_variables(&surroundings.environment) {
        if !unknown_variables.contains(&line) {
            unknown_variables.push(line);
        }
    }
    let mut resolved = kubesup_check::resolve_pod(&Given {
        subject: &subject,
        identity,
        layers: &layers,
        unknown_variables: &unknown_variables,
    });
    subject.own(&mut container.findings);
    resolved.findings.extend(container.findings);
    let own = match from {
        From::Inside => resolved.settings.clone(),
        From::Outside => resolve(base, None).ok(),
    };
    let namespace = subject.pod.metadata.namespace.clone();
    Inspected {
        namespace: namespace.unwrap_or_else(|| identity.namespace.clone()),
        environment: above(&surroundings.environment, container.environment),
        program: Program {
            command: if arguments.command.is_empty() {
                container.program.command
            } else {
                arguments.command.clone()
            },
            ..container.program
        },
        package: own.and_then(|settings| package_directory(&settings, arguments)),
        subject,
        resolved,
        layers,
    }
}

/// Prints text to stdout. Control characters are escaped only if stdout is a terminal.
pub(super) fn print(text: &str) -> Result<(), StartError> {
    let mut stdout = std::io::stdout().lock();
    let shown = if stdout.is_terminal() {
        printable::lines(text)
    } else {
        text.into()
    };
    stdout
        .write_all(shown.as_bytes())
        .and_then(|()| stdout.flush())
        .map_err(|error| StartError::Problems(vec![format!("cannot write to stdout: {error}")]))
}
