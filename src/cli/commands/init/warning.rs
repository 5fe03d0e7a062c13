//! Defines the warnings of `kubesup init`.

use super::image::ReadError;
use super::placement::parent;
use super::shell_line;

/// A way in which the project may differ from the user's intent.
#[derive(Debug, thiserror::Error)]
pub(super) enum Warning {
    #[error(
        "{0}, so its stop signal, ports and user are unknown; pass --stop-signal and --port if it declares them, and \
         --user 0 if it starts as root"
    )]
    UnreadableImage(ReadError),
    #[error(
        "the image declares the volume {0}, but the three Pods do not share that data, and a new container does not keep \
         it; if the data matters, use a StatefulSet with a volume claim"
    )]
    Volume(String),
    #[error(
        "cannot choose among the image's ports, so the Service has none; pass --port for each port that you use"
    )]
    AmbiguousPorts,
    #[error(
        "the command replaces the image's entrypoint, which may prepare files or drop privileges; to keep it, start the \
         command with {}",
        shell_line(.0)
    )]
    SkippedEntrypoint(Vec<String>),
    #[error(
        "--stop-signal applies to restarts, but Kubernetes still stops the Pod with the image's {0}, which may then reach \
         the program before the drain; omit --stop-signal to use {0} for both"
    )]
    OtherStopSignal(String),
    #[error(
        "the program may not read {file}: neither the command nor a template names {rendered}; pass --template \
         {file}=PATH if the program reads a fixed path, or use {{{{pkg.svc_config_path}}}} in the template that includes \
         it, unless the include is relative and that template has no link"
    )]
    UnusedTemplate { file: String, rendered: String },
    #[error(
        "the command reads {rendered} instead of {path}, because a link there may need root; a relative include then finds \
         your other templates, but not the image's files in {}",
        parent(.path)
    )]
    ReplacedPath { path: String, rendered: String },
    #[error(
        "an emptyDir hides the image's files in {0}, because a link there may need root; pass --template FILE=PATH for \
         each of them that the program needs"
    )]
    HiddenDirectory(String),
    #[error(
        "kubesup can link {0} only if the container's user can write to {directory}, where an emptyDir could hide the \
         program's files; otherwise, name the path in the command after --, or pass --user 0",
        directory = parent(.0)
    )]
    NeedsWriteAccess(String),
    #[error(
        "the check may not test your edits, because only the command names {0}; add that path to --check"
    )]
    UncheckedFile(String),
}
