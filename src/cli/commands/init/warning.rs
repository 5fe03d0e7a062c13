//! Defines the warnings of `kubesup init`.

use kubesup_settings::Reconfigure;

use super::shell_line;
use crate::commands::setup::flags::Flags;
use crate::commands::setup::image::ReadError;
use crate::commands::setup::paths::parent;
use crate::commands::setup::reload::Reload;

/// A way in which the project may differ from the user's intent.
#[derive(Debug, thiserror::Error)]
pub(super) enum Warning {
    #[error(
        "{0}, so its stop signal, ports and user are unknown; pass --stop-signal and --port if it declares them, and \
         --user 0 if it starts as root"
    )]
    UnreadableImage(ReadError),
    #[error(
        "{0}, so its volumes are unknown; pass --storage none if the program's data is disposable, or otherwise --kind \
         statefulset with --volume for each directory whose data must outlive a container"
    )]
    UnreadableVolumes(ReadError),
    #[error(
        "the image's volumes are unknown, so the StatefulSet has no volume claim; pass --volume for each directory \
         whose data must outlive a container, or --storage none"
    )]
    UnknownVolumes,
    #[error(
        "cannot choose among the image's ports, so the Service has none; pass --port for each port that you use"
    )]
    AmbiguousPorts,
    #[error(
        "kubesup's network-policy component admits clients only to the first {0} ports of each protocol; if the \
         namespace uses it, add the other ports to the policy"
    )]
    ManyPorts(usize),
    #[error(
        "the command replaces the image's entrypoint, which may prepare files or drop privileges; to keep it, start the \
         command with {}",
        shell_line(.0)
    )]
    SkippedEntrypoint(Vec<String>),
    #[error(
        "the stop signal applies to restarts, but Kubernetes still stops the Pod with the image's {0}, which may then \
         reach the program before the drain; pass --stop-signal {0} to use it for both"
    )]
    OtherStopSignal(String),
    #[error(
        "the program may not read {file}, because neither the command nor another file names {written}; pass {flag} \
         {file}=PATH if the program reads a fixed path, or include {written} from another file; a relative include \
         also works if neither file has a PATH"
    )]
    UnusedFile {
        flag: &'static str,
        file: String,
        written: String,
    },
    #[error(
        "the command reads {written} instead of {path}, because a link there needs root; a relative include then finds \
         your other files, but not the image's files in {}",
        parent(.path)
    )]
    ReplacedPath { path: String, written: String },
    #[error(
        "the command is a shell script, so the reload's signal goes to the shell, and can stop it instead of reaching \
         the program; pass the command after --, with exec before its last step"
    )]
    SignalToShell,
    #[error(
        "with --reconfigure restart, each edit restarts the program, which closes its connections; with --template, an \
         edit is a rolling update instead, which is faster and which kubectl rollout undo can revert"
    )]
    RestartsForFile,
    #[error(
        "with --reconfigure none, the program must notice an edit itself, and can load a typo before kubesup rejects \
         it; unless the program confirms the edit, kubesup rollout status --wait reports it as unconfirmed"
    )]
    NoReloadForFile,
    #[error(
        "the check may not test your edits, because only the command names {0}; add that path to --check"
    )]
    UncheckedFile(String),
    #[error(
        "without a check, only the reload can reject a typo, and some programs then exit or apply a part of the file; \
         pass --check with a command that tests the file, such as 'nginx -t', or --check none if the program has none"
    )]
    NoCheck,
    #[error(
        "an output: confirmation matches anywhere in the log, where a client may get that text; omit \
         --reconfigure-confirm to use the recipe's"
    )]
    LooseConfirmation,
    #[error(
        "the recipe's command reads {0}, which none of your files provides; unless the image has that file, pass your \
         main file as FILE={0}"
    )]
    NoMainFile(String),
}

impl Warning {
    /// Returns the warnings about the settings of a project with live files.
    pub(super) fn for_reload(reload: &Reload, flags: &Flags, has_recipe: bool) -> Vec<Warning> {
        let mut warnings = Vec::new();
        match reload.method() {
            Some(Reconfigure::Restart) if flags.reconfigure.is_some() => {
                warnings.push(Warning::RestartsForFile);
            }
            Some(Reconfigure::Restart) | None => {}
            Some(Reconfigure::None) => warnings.push(Warning::NoReloadForFile),
            // The author of a recipe has already looked for a check.
            Some(_) if reload.check.is_none() && flags.check.is_none() && !has_recipe => {
                warnings.push(Warning::NoCheck);
            }
            Some(_) => {}
        }
        warnings
    }
}
