//! Checks that a group rolls out its edits, and that a canary rollout can detect a bad edit.

use std::time::Duration;

use kubesup_render::renderer::Renderer;
use kubesup_render::restarts;
use kubesup_render::template::PeerUse;
use kubesup_rollout::MAX_MEMBERS;
use kubesup_settings::{
    HealthCheck, Hook, Key, ObjectKind, Reconfigure, RolloutMode, Settings, Topology,
};

use crate::finding::Finding;
use crate::rbac;
use crate::rule::Rule;
use crate::subject::Subject;
use crate::target::Target;

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let mut findings = Vec::from_iter(single_replica(target));
    findings.extend(long_drain(target));
    findings.extend(undetected_hang(target));
    findings.extend(unchecked_leader(target.settings));
    if target.settings.rollout == RolloutMode::Canary {
        findings.extend(no_health_check(target));
        findings.extend(unconfirmed_reload(target));
        findings.extend(missing_state(target));
        findings.extend(too_many_members(target));
    } else {
        findings.extend(no_service(target));
        findings.extend(unset(target));
    }
    findings
}

/// The longest time for a program to stop at which `kubesup check` does not advise a release.
///
/// Programs that only flush their data get up to about 90 seconds. Longer grace periods exist for open connections.
const MAX_SHORT_DRAIN: Duration = Duration::from_secs(120);

/// Returns the first setting whose objects restart the program when they change.
fn restarting_setting(target: &Target<'_>) -> Option<Key> {
    let settings = target.settings;
    let package = target.package()?;
    let restarts = restarts::for_config(&package, settings);
    let restarts_for_files = restarts::for_service_files(&package, settings)
        && settings
            .files
            .iter()
            .any(|it| it.kind == ObjectKind::ConfigMap);
    let (key, _) = [
        (Key::Config, restarts && !settings.config.is_empty()),
        (Key::Templates, restarts && !settings.templates.is_empty()),
        (Key::Secrets, restarts && !settings.secrets.is_empty()),
        (Key::Files, restarts_for_files),
        (Key::Env, !settings.env.is_empty()),
    ]
    .into_iter()
    .find(|(_, applies)| *applies)?;
    Some(key)
}

/// Returns how to deliver the edits of this setting with a rolling update instead.
fn rolling_update_fix(key: Key) -> &'static str {
    if key == Key::Files {
        "or create the project with --template instead of --file, so that an edit is a rolling update"
    } else {
        "or move the values to default.toml, and delete this annotation and its object, so that an edit is a rolling update"
    }
}

/// Warns if an edit restarts the only program, where Kubernetes would start another Pod first.
fn single_replica(target: &Target<'_>) -> Option<Finding> {
    if !target.subject.is_single_with_surge {
        return None;
    }
    let key = restarting_setting(target)?;
    let text = "the Deployment has one replica, and an edit restarts its program, so requests fail until the \
                program has started again";
    Some(
        Finding::new(Rule::SingleReplica, text)
            .with_setting(key)
            .with_suggestion(&[
                "run at least two replicas, or reload the program with kubesup.dev/reconfigure",
                rolling_update_fix(key),
            ]),
    )
}

/// Warns if a restart can wait long for the previous program, where Kubernetes would start another Pod meanwhile.
fn long_drain(target: &Target<'_>) -> Option<Finding> {
    let spec = target.subject.pod.spec.as_ref()?;
    let grace = Duration::from_secs(spec.termination_grace_period_seconds?.try_into().ok()?);
    let timeout = target.settings.shutdown_timeout;
    let drain = timeout.map_or(grace, |timeout| timeout.min(grace));
    if !target.subject.has_surge || drain <= MAX_SHORT_DRAIN {
        return None;
    }
    let key = restarting_setting(target)?;
    let text = format!(
        "an edit restarts the program, which can take {drain:?} to stop; each Pod serves no new requests for that \
         long, whereas a rolling update would start a new Pod immediately"
    );
    Some(
        Finding::new(Rule::LongDrain, text)
            .with_setting(key)
            .with_suggestion(&[
                "reload the program with kubesup.dev/reconfigure",
                rolling_update_fix(key),
                "or close the remaining connections sooner: kubesup.dev/shutdown-timeout: 60s",
            ]),
    )
}

/// Warns if the workload or its autoscaler can ask for a large group, whose Pods cannot have the list of their peers.
fn too_many_members(target: &Target<'_>) -> Option<Finding> {
    if !target.subject.exceeds_small_group() {
        return None;
    }
    let (cause, fix) = if target.settings.topology == Topology::Leader {
        ("the leader topology", "remove kubesup.dev/topology")
    } else if target.settings.needs_peers() {
        ("min-members", "remove kubesup.dev/min-members")
    } else if templates_list_peers(target) {
        (
            "a template or a hook",
            "do not read svc.members, svc.first, svc.me.cfg or kube.endpoints, or an object that contains them",
        )
    } else {
        return None;
    };
    let text = format!(
        "the workload can have {} Pods, but {cause} needs the list of peers, so no edit is rolled out while it has \
         more than {MAX_MEMBERS}",
        target.subject.max_replicas
    );
    Some(
        Finding::new(Rule::TooManyMembers, text)
            .with_setting(Key::Rollout)
            .with_suggestion(&[
                fix,
                "or split the workload into smaller ones, each with its own Service",
                "or kubesup.dev/rollout: parallel, with which all Pods apply an edit together",
                "after that change, replace the Role with the output of kubesup rbac, and stop using kubesup rollout",
            ]),
    )
}

/// Returns whether one of the known templates or hooks reads the list of peers.
fn templates_list_peers(target: &Target<'_>) -> bool {
    let (Some(state), Some(base)) = (&target.observed.state, target.base) else {
        return false;
    };
    Renderer::default().peer_use(state, base, target.settings) == Some(PeerUse::Members)
}

/// Warns if the replicas cannot see each other, which they need to take turns.
fn no_service(target: &Target<'_>) -> Option<Finding> {
    let applies =
        target.subject.is_replicated && target.settings.service.is_none() && !target.is_task();
    applies.then(|| {
        let text =
            "service is not set, so all replicas restart together if a change needs a restart";
        Finding::new(Rule::ServiceUnset, text)
            .with_setting(Key::Service)
            .with_suggestion(&["kubesup.dev/service: NAME     # a Service that selects these Pods"])
    })
}

/// Returns the name of the rollout state with which replicas that read ConfigMaps get the canary by default.
pub fn wanted_state(subject: &Subject, settings: &Settings) -> Option<String> {
    // A large group cannot provide the list of peers, so it would apply no edit.
    let is_too_large = subject.exceeds_small_group() && settings.needs_peers();
    if !subject.is_replicated
        || is_too_large
        || rbac::names(settings, ObjectKind::ConfigMap).is_empty()
    {
        return None;
    }
    settings.default_rollout_state_name()
}

/// Warns if `rollout` is not set, and the manifests lack the state that makes the canary the default.
fn unset(target: &Target<'_>) -> Option<Finding> {
    let state = wanted_state(target.subject, target.settings)?;
    (!target.is_task()).then(|| {
        let text = format!(
            "the manifests lack ConfigMap {state}, so all replicas apply a ConfigMap edit together, even a bad edit"
        );
        Finding::new(Rule::RolloutUnset, text)
            .with_setting(Key::Rollout)
            .with_suggestion(&[
                "add the output of kubesup rbac to the manifests, to try each edit on one Pod first",
                "or kubesup.dev/rollout: parallel to keep this behavior",
            ])
    })
}

/// Reports that the manifests lack the ConfigMap for the rollout state. kubesup does not create it.
fn missing_state(target: &Target<'_>) -> Option<Finding> {
    let state = target.settings.rollout_state_name()?;
    let mut config_maps = target.objects.config_maps.iter();
    if config_maps.any(|found| found.metadata.name.as_ref() == Some(&state)) {
        return None;
    }
    let text = format!("the manifests lack ConfigMap {state}, which the canary needs");
    let suggestion = [
        "add the output of kubesup rbac to the manifests, or running Pods do not apply edits",
        "in an overlay that renames an adopted workload, run this instead: kubesup adopt -k OVERLAY",
        "in an overlay that renames a project, add this instead: transformers: [PROJECT_DIR/names]",
    ];
    Some(
        Finding::new(Rule::Dependency, text)
            .with_setting(Key::Rollout)
            .with_suggestion(&suggestion),
    )
}

/// Warns if a member could count as healthy although the program does not work with the new revision.
fn no_health_check(target: &Target<'_>) -> Option<Finding> {
    if target.settings.health_check.is_some()
        || target.package()?.hooks.contains_key(&Hook::HealthCheck)
        || target.readiness_tests_program()
    {
        return None;
    }
    let text = "no health check: a rollout continues as long as the program keeps running";
    Some(
        Finding::new(Rule::RolloutNoHealthCheck, text)
            .with_setting(Key::Rollout)
            .with_suggestion(&[
                "kubesup.dev/health-check: http://:PORT/PATH",
                "or add a health-check hook",
            ]),
    )
}

/// Warns if no check fails for a leader that hangs. The kernel still accepts connections for such a program.
fn undetected_hang(target: &Target<'_>) -> Option<Finding> {
    let detects_hang = match target.settings.health_check {
        Some(HealthCheck::Http(_) | HealthCheck::Exec(_)) => true,
        Some(HealthCheck::Tcp { .. } | HealthCheck::Udp { .. }) => false,
        None => target.package()?.hooks.contains_key(&Hook::HealthCheck),
    };
    if target.settings.topology != Topology::Leader || detects_hang {
        return None;
    }
    let text = "no health check needs a response from the program, so a leader that hangs is never replaced";
    let fix = [
        "kubesup.dev/health-check: http://:PORT/PATH     # or exec:COMMAND",
        "or use a health-check hook instead of that annotation",
    ];
    let finding = Finding::new(Rule::LeaderHealthCheck, text);
    Some(finding.with_setting(Key::Topology).with_suggestion(&fix))
}

/// Warns if the `check` setting replaces the hook, which alone can test a copy of the leader's files.
fn unchecked_leader(settings: &Settings) -> Option<Finding> {
    if settings.topology != Topology::Leader || settings.check.is_none() {
        return None;
    }
    let text = "the check setting cannot test the leader's files on a follower, so a release that breaks only the \
                leader replaces every Pod";
    let fix = ["delete this setting, and test {{pkg.svc_config_path}}/FILE in hooks/check"];
    let finding = Finding::new(Rule::LeaderCheckSetting, text);
    Some(finding.with_setting(Key::Check).with_suggestion(&fix))
}

/// Warns if a running program can get an edit without a confirmed reload.
fn unconfirmed_reload(target: &Target<'_>) -> Option<Finding> {
    let settings = target.settings;
    let gap = match settings.reconfigure {
        Some(Reconfigure::Signal(_) | Reconfigure::None)
            if settings.reconfigure_confirm.is_none() =>
        {
            NO_CONFIRMATION
        }
        Some(_) => return None,
        None => {
            // Without the package, the image may contain a hook.
            let package = target.package()?;
            let hooks = [Hook::Reconfigure, Hook::FileUpdated];
            // An edit that no hook reloads can restart the program.
            if hooks.iter().any(|hook| package.hooks.contains_key(hook))
                || !rolls_out_files(settings)
                || restarts::for_service_files(&package, settings)
            {
                return None;
            }
            NO_RELOAD
        }
    };
    let text = format!(
        "{}, so an edit that the program ignores reaches every Pod, and kubesup rollout status --wait exits with status 3",
        gap.cause
    );
    Some(
        Finding::new(Rule::RolloutUnconfirmedReload, text)
            .with_setting(gap.key)
            .with_suggestion(&[gap.fix, "or set kubesup.dev/reconfigure: restart"]),
    )
}

/// Returns whether the canary rolls out a ConfigMap of the `files` setting. A task does not outlive its files.
fn rolls_out_files(settings: &Settings) -> bool {
    let mut files = settings.files.iter();
    settings.rollout == RolloutMode::Canary
        && !settings.once
        && files.any(|it| it.kind == ObjectKind::ConfigMap)
}

/// A missing test of a reload.
struct Gap {
    key: Key,
    cause: &'static str,
    fix: &'static str,
}

const NO_RELOAD: Gap = Gap {
    key: Key::Files,
    cause: "no hook or setting reloads the ConfigMaps of kubesup.dev/files",
    fix: "add a reload: kubesup.dev/reconfigure, or a file-updated or reconfigure hook",
};

const NO_CONFIRMATION: Gap = Gap {
    key: Key::Reconfigure,
    cause: "the program does not confirm a reload",
    fix: "add a confirmation: kubesup.dev/reconfigure-confirm: workers (or line:REGEX), with reconfigure-timeout: 10s",
};
