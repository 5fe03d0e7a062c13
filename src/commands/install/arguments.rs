//! Defines the argument of `kubesup install`.

use std::path::PathBuf;

const HELP: &str =
    "The main container mounts the same emptyDir, and its command begins with DIR/kubesup run -- …";

#[derive(clap::Args)]
#[command(after_help = HELP)]
pub(in crate::commands) struct InstallFlags {
    /// Where the copy, named kubesup, is put; usually the mount of an emptyDir
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
}
