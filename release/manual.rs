//! Writes the shell completions and man pages of kubesup to `DIR/completions` and `DIR/man`.

use std::path::PathBuf;
use std::{env, fs, io};

use clap_complete::Shell;

fn main() -> io::Result<()> {
    let directory = env::args_os().nth(1).map(PathBuf::from);
    let directory = directory.ok_or_else(|| io::Error::other("usage: manual DIR"))?;
    let (completions, man) = (directory.join("completions"), directory.join("man"));
    fs::create_dir_all(&completions)?;
    fs::create_dir_all(&man)?;
    for shell in [Shell::Bash, Shell::Fish, Shell::Zsh] {
        let mut command = kubesup_cli::commands::definition();
        clap_complete::generate_to(shell, &mut command, "kubesup", &completions)?;
    }
    clap_mangen::generate_to(kubesup_cli::commands::definition(), man)
}
