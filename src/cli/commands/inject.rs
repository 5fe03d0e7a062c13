//! Implements `kubesup inject`: adds kubesup to the labeled workloads in manifests, with the objects that they need.

use std::fmt::Write as _;
use std::io::IsTerminal as _;
use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kubesup_check::{Rule, Severity};
use kubesup_manifests::inject::LABEL;
use kubesup_manifests::inject::filter::{Filtered, filter};
use kubesup_manifests::{Files, Piped, yaml};
use kubesup_render::package::problems::Problems;
use serde_json::Value;

use super::inspect::{Inspected, print};
use super::rbac::injected::warn_about_external_config_maps;
use super::rbac::{self, warn};
use super::{DEFAULT_IMAGE, check};
use crate::StartError;

const HELP: &str = "\
The label kubesup.dev/inject in a Pod template names the container. An init container supplies the
binary, so the cluster needs no admission policy. The output also has the Role, the Service and the
state ConfigMap of each canary. After an error, the command prints no manifests.

Examples:
  # Add kubesup to the labeled workloads in a file
  kubesup inject -f manifests.yaml

  # Read the output of helm template, and use the image in your registry
  kubesup inject -f - --image registry.example/me/kubesup:0.1.0";

/// The arguments of `kubesup inject`.
#[derive(Debug, Args)]
#[command(about = None, long_about = None, after_help = HELP)]
pub struct Arguments {
    /// Manifest file, or "-" for stdin. Can be repeated
    #[arg(short, long, value_name = "FILE", default_value = "-")]
    filename: Vec<PathBuf>,
    /// kubesup image for the init container
    #[arg(long, default_value = DEFAULT_IMAGE, value_parser = NonEmptyStringValueParser::new())]
    image: String,
    /// Namespace of the objects that are added for a workload that specifies none [default: no namespace]
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,
    /// Grant the shared "default" service account more permissions than the canary needs
    #[arg(long)]
    force: bool,
}

/// Prints the changed manifests, or no manifests after an error.
pub fn inject(arguments: &Arguments) -> Result<(), StartError> {
    let paths = arguments.filename.clone();
    if paths.iter().any(|path| path.as_os_str() == "-") && std::io::stdin().is_terminal() {
        let message = "cannot read manifests from a terminal; use a pipe, or pass -f FILE";
        return Err(StartError::Usage(vec![message.to_owned()]));
    }
    if let Some(directory) = paths.iter().find(|path| path.is_dir()) {
        let directory = directory.display();
        let message = format!(
            "cannot read {directory}: it is a directory; pass each file with -f, or use a pipe"
        );
        return Err(StartError::Usage(vec![message]));
    }
    let piped = Piped::read(&paths).map_err(|error| StartError::Usage(vec![error.to_string()]))?;
    let files = Files {
        paths,
        piped,
        ..Files::default()
    };
    let filtered = filter(&files, &arguments.image)
        .map_err(|errors| StartError::Problems(Problems::of(errors).into_lines()))?;
    for warning in &filtered.warnings {
        warn(&warning.to_string());
    }
    if filtered.workloads.is_empty() {
        warn(&format!(
            "no Pod template has the label {LABEL}, so the manifests are unchanged"
        ));
        return print(&filtered.text);
    }
    // The additions come last, because kubectl applies objects in order, and the input can define their namespace.
    let additions = additions(&filtered, arguments)?;
    let mut output = filtered.text;
    for document in additions {
        // Writing to a String cannot fail.
        let _ = write!(output, "---\n{document}");
    }
    print(&output)
}

/// Returns the documents of `kubesup rbac` that the input lacks, and prints the warnings of `kubesup check`.
fn additions(filtered: &Filtered, arguments: &Arguments) -> Result<Vec<String>, StartError> {
    let is_related = |object: &&Value| {
        let kind = object.get("kind").and_then(Value::as_str);
        matches!(kind, Some("ConfigMap" | "Service" | "ServiceAccount"))
    };
    let objects = filtered
        .workloads
        .iter()
        .chain(filtered.others.iter().filter(is_related));
    let json: String = objects.map(Value::to_string).collect();
    let input = rbac::Input::parse(&json, arguments.namespace.clone())?;
    // The policy only warns about an invalid setting, but Helm hides the warnings of a post-renderer.
    let problems: Vec<_> = input.users.iter().flat_map(Inspected::problems).collect();
    if !problems.is_empty() {
        let fix = "cannot inject kubesup, because the Pods would ignore these settings; fix or remove them";
        return Err(StartError::Problems(
            [problems, vec![fix.to_owned()]].concat(),
        ));
    }
    for user in &input.users {
        for finding in check::manifests::check_container(user, &input.objects) {
            match finding.rule {
                Rule::NoToken => {
                    return Err(StartError::Problems(vec![format!(
                        "cannot inject kubesup into {}: {}; set automountServiceAccountToken to true",
                        user.subject.object, finding.message
                    )]));
                }
                // The check does not see the objects that are added, or those that the cluster already has.
                Rule::Dependency => {}
                _ if finding.severity == Severity::Note => {}
                _ => warn(
                    &[vec![finding.summary()], finding.suggestion]
                        .concat()
                        .join("; "),
                ),
            }
        }
        warn_about_external_config_maps(user, &input);
    }
    let mut documents = rbac::documents(&input, arguments.force, None)?;
    documents.retain(|document| !is_in(document, &filtered.others, arguments.namespace.as_deref()));
    Ok(documents)
}

/// Returns whether one of the objects has the kind, the name and the namespace of the document.
fn is_in(document: &str, objects: &[Value], default_namespace: Option<&str>) -> bool {
    let identity = |object: &Value| {
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
        let namespace = text("/metadata/namespace").or(default_namespace);
        [text("/kind"), text("/metadata/name"), namespace].map(|part| part.map(str::to_owned))
    };
    let added = yaml::read(document.as_bytes()).unwrap_or_default();
    added.iter().any(|added| {
        objects
            .iter()
            .any(|object| identity(object) == identity(added))
    })
}
