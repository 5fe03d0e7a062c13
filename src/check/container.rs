//! Finds mistakes in the program's container that Kubernetes reports late or not at all.

use k8s_openapi::api::core::v1::Container;
use kubesup_render::package::{Package, Run};
use kubesup_settings::{Key, Reconfigure};

use crate::entrypoint::Entrypoint;
use crate::finding::Finding;
use crate::rule::Rule;
use crate::shell;
use crate::subject::Subject;
use crate::target::Target;

/// The start of each expression that only a template can evaluate. A program may have its own `{{...}}` syntax.
const TEMPLATE_DATA: [&str; 6] = ["cfg.", "pkg.", "sys.", "svc.", "bind.", "kube."];

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let command = command(target);
    let mut findings = unrendered_expressions(target, &command);
    findings.extend(signal_to_shell(target, &command));
    findings.extend(copy_from_other_image(target.subject));
    findings
}

/// Returns the program's command, which is empty if a `run` hook starts the program.
fn command(target: &Target<'_>) -> Vec<String> {
    let package = target.package();
    match package.as_ref().or(target.base).and_then(Package::run) {
        Some(Run::Command(line)) => std::iter::once(&line.program)
            .chain(&line.args)
            .map(|word| word.to_string_lossy().into_owned())
            .collect(),
        Some(Run::Hook(_)) | None => Vec::new(),
    }
}

/// Warns about a template expression in the program's command, or in the command of a setting.
fn unrendered_expressions(target: &Target<'_>, command: &[String]) -> Vec<Finding> {
    let has_expression = |text: &String| {
        let mut expressions = text.split("{{").skip(1);
        expressions.any(|rest| {
            let rest = rest.trim_start_matches([' ', '~', '{']);
            TEMPLATE_DATA.iter().any(|data| rest.starts_with(data))
        })
    };
    let finding = |hook: &str| {
        let text = "kubesup renders only templates and hooks, so the {{...}} expression here is used literally";
        let fix = format!("write the value itself, or move the command to the hook hooks/{hook}");
        Finding::new(Rule::TemplateInCommand, text).with_suggestion(&[fix])
    };
    let mut findings = Vec::new();
    if command.iter().any(has_expression) {
        findings.push(finding("run").with_key(target.subject.flags_field()));
    }
    for key in [Key::Check, Key::HealthCheck, Key::Reconfigure] {
        let value = target.settings.raw_values.get(&key);
        if value.is_some_and(has_expression) {
            findings.push(finding(key.name()).with_setting(key));
        }
    }
    findings
}

fn signal_to_shell(target: &Target<'_>, command: &[String]) -> Option<Finding> {
    if !matches!(target.settings.reconfigure, Some(Reconfigure::Signal(_)))
        || !shell::keeps_signals(command)
    {
        return None;
    }
    let text = "the command is a shell script, so the reload's signal goes to the shell, and can stop it instead of \
                reaching the program";
    let fix = "start the script's last command with exec, as in: sh -c 'prepare && exec PROGRAM'";
    Some(
        Finding::new(Rule::ShellCommand, text)
            .with_key(target.subject.flags_field())
            .with_suggestion(&[fix]),
    )
}

/// Warns if `kubesup copy` would give the program the files of another image, as after a partial upgrade.
fn copy_from_other_image(subject: &Subject) -> Option<Finding> {
    let own = subject.manifest()?;
    let is_copy = |container: &&Container| {
        let mut words = container.command.iter().chain(&container.args).flatten();
        // The initial content of a volume claim does not follow the image.
        Entrypoint::from_container(container, false).subcommand() == Some("copy")
            && !words.any(|word| word.starts_with("--once-into"))
    };
    let init_containers = subject.pod.spec.as_ref()?.init_containers.iter().flatten();
    let copies: Vec<_> = init_containers.filter(is_copy).collect();
    // In a Pod with several programs, each can have its own init container.
    if copies.iter().any(|copy| copy.image == own.image) {
        return None;
    }
    let name = &copies.first()?.name;
    let text = format!(
        "the init container {name} has another image than the container {}, so the program gets that image's files",
        own.name
    );
    let fix =
        "give both containers the same image; the images field of a kustomization changes both";
    Some(
        Finding::new(Rule::CopyImage, text)
            .with_key(format!("initContainers[{name}].image"))
            .with_suggestion(&[fix]),
    )
}
