//! Defines the argument of `kubesup install`.

use std::path::PathBuf;

const HELP: &str = "\
Use this command in an init container to add kubesup to an unmodified image. Mount the same volume
in the main container, and start that container's command with DIR/kubesup run --.

Examples:
  # Create /kubesup/kubesup
  kubesup install /kubesup";

#[derive(clap::Args)]
#[command(after_help = HELP)]
pub(in crate::commands) struct InstallFlags {
    /// Destination directory, usually the mount point of an emptyDir volume
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
}
