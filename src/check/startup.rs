//! Converts the errors and warnings that `kubesup run` would report at startup into findings.

use std::sync::Arc;

use kubesup_render::error::{ConfigError, ConfigErrorKind, ConfigErrors};
use kubesup_render::package::error::{DirectoryError, DirectoryWarning};
use kubesup_render::package::shebang::shebang;
use kubesup_render::package::{Package, binds};
use kubesup_render::renderer::{RenderedConfig, Renderer};
use kubesup_render::roles::Roles;
use kubesup_render::template::undefined::UnknownValues;
use kubesup_render::warning::RenderWarning;
use kubesup_settings::Key;
use kubesup_settings::keys::ANNOTATION_PREFIX;
use kubesup_settings::private::Audience;
use kubesup_state::{
    BoundGroup, BoundLeader, ClusterState, Part, Problem, ServiceMember, WarningKind, stable_id,
};

use crate::files;
use crate::finding::Finding;
use crate::hashed_name;
use crate::restart_loop;
use crate::rule::Rule;
use crate::secret_storage;
use crate::secrets::ExternalSecrets;
use crate::target::{Completeness, Target};

/// The suggestion for a finding that appears only if a bind has a member.
const MEMBER_HINT: [&str; 2] = [
    "this happens once a bound Service has an endpoint; a member's cfg has only that Service's ports and exports",
    "inside a block over members, write @root.cfg.NAME to read the package's own value",
];

/// Converts the errors from reading a package directory.
pub fn directory_errors(errors: &[DirectoryError]) -> Vec<Finding> {
    let convert = |error: &DirectoryError| {
        Finding::new(Rule::Package, error.to_string()).in_file(error.path().display().to_string())
    };
    errors.iter().map(convert).collect()
}

/// Converts the warnings about ignored files in a package directory, such as an unknown hook.
pub fn directory_warnings(warnings: &[DirectoryWarning]) -> Vec<Finding> {
    let convert = |warning: &DirectoryWarning| {
        Finding::new(Rule::Package, warning.kind.to_string())
            .in_file(warning.path.display().to_string())
    };
    warnings.iter().map(convert).collect()
}

/// Converts the errors that reject a configuration.
pub fn configuration_errors(errors: &ConfigErrors) -> Vec<Finding> {
    let convert = |error: &ConfigError| {
        let finding = Finding::located(Rule::Configuration, error);
        if error.kind == ConfigErrorKind::Link {
            finding.with_setting(Key::Link)
        } else {
            finding
        }
    };
    errors.errors().iter().map(convert).collect()
}

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let secrets = ExternalSecrets::of(target.objects, target.settings, target.missing_keys);
    let mut findings = secrets.findings(target);
    for problem in &target.observed.problems {
        if let Problem::ObjectMissing { object, name, .. } = problem
            && hashed_name::explains_absence(target, object, name)
        {
            continue;
        }
        findings.push(dependency(problem));
    }
    for warning in &target.observed.warnings {
        // `resolve_pod` reports the ignored annotations.
        if warning.kind != WarningKind::Annotation {
            findings.push(Finding::new(Rule::InputIgnored, &warning.message));
        }
    }
    let Some(base) = target.base else {
        return findings;
    };
    let names = target.settings.binds.iter().map(|bind| bind.name.as_str());
    for message in binds::validate(&base.metadata, names)
        .err()
        .unwrap_or_default()
    {
        findings.push(Finding::new(Rule::Setting, message).with_setting(Key::Bind));
    }
    if let Some(state) = &target.observed.state {
        findings.extend(unsatisfied_binds(state, base));
        findings.extend(render(target, state, base, secrets.values));
    } else {
        let text =
            "the configuration and the templates were not checked, because an object is missing";
        findings.push(Finding::new(Rule::NotChecked, text));
    }
    findings
}

/// Converts a missing or invalid object.
fn dependency(problem: &Problem) -> Finding {
    let message = problem.to_string();
    let finding = Finding::new(Rule::Dependency, Audience::Trusted.view(&message));
    match problem {
        Problem::ObjectMissing { setting, .. } => {
            finding.with_key(format!("{ANNOTATION_PREFIX}{setting}"))
        }
        Problem::NoEndpointSlices { .. } => finding.with_setting(Key::Service),
        Problem::HeadlessService { .. } => finding.with_setting(Key::Bind),
        Problem::TooManyKeys { object } => finding.with_object(object),
        _ => finding,
    }
}

/// Returns whether the bind is empty because only a cluster creates the endpoints of a Service.
fn awaits_endpoints(group: &BoundGroup) -> bool {
    group.exists && group.external_name.is_none() && group.members.is_empty()
}

/// Returns the cluster state in which each bind that awaits endpoints has a leader with the Service's ports, or `None`
/// if there is no such bind.
fn with_sample_members(state: &ClusterState) -> Option<ClusterState> {
    let me = state.members.get(state.pod.member_id().as_str())?;
    let mut sampled = state.clone();
    for group in sampled.binds.values_mut().filter(|it| awaits_endpoints(it)) {
        let id = stable_id("", &group.service);
        let ports = group.port_names.iter().map(|name| (name.clone(), 1));
        let member = ServiceMember {
            member_id: id.as_str().into(),
            names: me.names.clone(),
            ready: true,
            serving: true,
            terminating: false,
            ports: Arc::new(ports.collect()),
        };
        group.members.insert(id.as_str().into(), Arc::new(member));
        group.leader = BoundLeader::Member(id);
    }
    (sampled.binds != state.binds).then_some(sampled)
}

fn unsatisfied_binds(state: &ClusterState, base: &Package) -> Vec<Finding> {
    let mut findings = Vec::new();
    let statuses = binds::statuses(state, &base.metadata);
    for (status, group) in statuses.into_iter().zip(state.binds.values()) {
        if let Some(message) = status.unsatisfied
            && !awaits_endpoints(group)
        {
            findings.push(Finding::new(Rule::Bind, message).with_setting(Key::Bind));
        }
        for message in status.bad_exports {
            let service = format!("Service {}/{}", group.namespace, group.service);
            findings.push(Finding::new(Rule::InputIgnored, message).with_object(service));
        }
    }
    findings
}

fn render(
    target: &Target<'_>,
    state: &ClusterState,
    base: &Package,
    unknown: UnknownValues,
) -> Vec<Finding> {
    let settings = target.settings;
    let mut renderer = Renderer::cancelled_by(target.cancel).allowing(unknown);
    let result = match target.completeness {
        Completeness::Complete => renderer
            .make_for(Roles::All, state, base, settings, target.paths)
            .map(|config| {
                let mut findings = rendered(target, state, &config, unknown);
                // An empty bind skips the body of each loop over its members.
                if let Some(state) = with_sample_members(state) {
                    let result =
                        renderer.make_for(Roles::All, &state, base, settings, target.paths);
                    let mut sampled = match result {
                        Ok(config) => rendered(target, &state, &config, unknown),
                        Err(errors) => configuration_errors(&errors),
                    };
                    sampled.retain(|it| !findings.contains(it));
                    findings.extend(
                        sampled
                            .into_iter()
                            .map(|it| it.with_suggestion(&MEMBER_HINT)),
                    );
                }
                findings.extend(restart_loop::finding(target, |state| {
                    renderer.make(state, base, settings, target.paths).ok()
                }));
                findings
            }),
        // A template can need values from the image.
        Completeness::Partial => renderer
            .check_inputs(state, base, target.settings)
            .map(|()| {
                let text =
                    "the templates were not rendered, because the image may contain a package";
                let suggestion = "to check that package too, pass its directory with --package";
                vec![Finding::new(Rule::NotChecked, text).with_suggestion(&[suggestion])]
            }),
    };
    result.unwrap_or_else(|errors| configuration_errors(&errors))
}

/// Checks a configuration that rendered successfully.
fn rendered(
    target: &Target<'_>,
    state: &ClusterState,
    config: &RenderedConfig,
    unknown: UnknownValues,
) -> Vec<Finding> {
    let mut findings = Vec::from_iter(secret_storage::rendered(target, state, config, unknown));
    for (hook, source) in &config.package.hooks {
        if let Some(text) = config.files.get(hook.path())
            && let Err(error) = shebang(text)
        {
            let message = format!("cannot run hook {}: {error}", hook.name());
            findings.push(Finding::new(Rule::Configuration, message).at(Some(&source.origin)));
        }
    }
    for warning in &config.warnings {
        let rule = match warning {
            _ if is_unresolved_variable(warning, state) => continue,
            RenderWarning::UnusedKey(_) if lacks_optional_templates(state) => continue,
            // A render with unknown values is lenient, but the Pod's render is not.
            RenderWarning::Undefined(_) if target.settings.strict => Rule::Configuration,
            _ => Rule::RenderWarning,
        };
        findings.push(Finding::located(rule, warning));
    }
    if !unknown.files {
        findings.extend(files::unused_modes(target.settings, state, config));
    }
    findings
}

/// Returns whether an optional ConfigMap that is not in the manifests can add templates or hooks.
fn lacks_optional_templates(state: &ClusterState) -> bool {
    let sources = &state.inputs.sources;
    let mut objects = sources
        .references
        .templates
        .iter()
        .chain(&sources.references.hooks);
    objects.any(|object| {
        !sources
            .objects
            .contains_key(&Part::ConfigMap(object.name.clone()))
    })
}

/// Returns whether the warning concerns a variable that only the kubelet can resolve.
fn is_unresolved_variable(warning: &RenderWarning, state: &ClusterState) -> bool {
    let RenderWarning::Undefined(value) = warning else {
        return false;
    };
    let Some((_, name)) = value.path.split_once("kube.env.") else {
        return false;
    };
    let container = &state.pod.container;
    container.variables.contains(name.trim_matches(['[', ']'])) || !container.env_from.is_empty()
}
