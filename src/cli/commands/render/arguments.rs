//! Defines the flags of `kubesup render`: those of `hab plan render` for a template, and those of `kubesup run` for a
//! package.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use kubesup_settings::Key;

use crate::commands::run::SharedFlags;
use crate::inputs;

/// The arguments of `kubesup render`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The template or package to render.
    pub target: RenderTarget,
    /// `--render-dir`: the output directory, or `None` with `--no-render`.
    pub directory: Option<PathBuf>,
    /// The messages to print on stderr.
    pub verbosity: Verbosity,
}

/// The input to render.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RenderTarget {
    /// A single template, with a context from files.
    Template(Box<Template>),
    /// All hooks and configuration files of a package, as in `kubesup run`.
    Package(Box<inputs::Arguments>),
}

/// A template and the files that provide its context.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    /// The path of the template.
    pub path: PathBuf,
    /// `--default-toml`.
    pub default_toml: PathBuf,
    /// `--user-toml`.
    pub user_toml: Option<PathBuf>,
    /// `--mock-data`.
    pub mock_data: Option<PathBuf>,
    /// `--print`.
    pub output: Output,
}

/// The destination of a rendered template.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// Only the output file.
    FileOnly,
    /// Stdout, in addition to the output file.
    Stdout,
}

/// The messages to print on stderr.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verbosity {
    /// Errors, warnings, and the files that kubesup reads and writes.
    Normal,
    /// Print only errors.
    Quiet,
}

const USAGE: &str = "\
kubesup render TEMPLATE [-d FILE] [-u FILE] [-m FILE] [-r DIR] [-p] [-q] [-n]
       kubesup render --package DIR [-f DIR-or-FILE] [-r DIR] [-q] [-n] [OPTIONS]
       kubesup render -f DIR-or-FILE [-r DIR] [-q] [-n] [OPTIONS] [-- COMMAND]";

const HELP: &str = "\
Examples:
  # Print one template without writing a file
  kubesup render config/app.conf --default-toml default.toml --print --no-render

  # Render a package from local manifests into ./out
  kubesup render -f examples/demo --render-dir out";

#[derive(Args)]
#[command(override_usage = USAGE, after_help = HELP)]
// `-n` and `-u` have the same meaning as in `hab plan render`.
#[command(mut_arg("namespace", |arg| arg.short(None)))]
#[command(mut_arg(Key::UserToml.name(), |arg| arg.short('u')))]
pub(in crate::commands) struct RenderFlags {
    /// Single template to render, with values from -d, -u and -m
    template: Option<PathBuf>,
    /// TOML file with the default cfg values for TEMPLATE
    #[arg(short, long, value_name = "FILE", default_value = "./default.toml")]
    default_toml: PathBuf,
    /// JSON file whose top-level objects override the values that TEMPLATE reads
    #[arg(short, long, value_name = "FILE")]
    mock_data: Option<PathBuf>,
    /// Also print the rendered TEMPLATE to stdout
    #[arg(short, long)]
    print: bool,
    /// Output directory
    #[arg(short, long, value_name = "DIR", default_value = "./results")]
    render_dir: PathBuf,
    /// Report errors without writing files
    #[arg(short, long)]
    no_render: bool,
    /// Suppress all messages except errors
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    shared: SharedFlags,
}

impl RenderFlags {
    /// Returns usage errors if template flags and package flags are mixed.
    pub(in crate::commands) fn into_arguments(
        self,
        matches: &ArgMatches,
    ) -> Result<Arguments, Vec<String>> {
        let user_toml = Key::UserToml.name();
        let target = if let Some(path) = self.template {
            let ids = SharedFlags::ids().filter(|id| *id != user_toml);
            reject(
                matches,
                ids,
                "applies only to a package; remove the flag or TEMPLATE",
            )?;
            RenderTarget::Template(Box::new(Template {
                path,
                default_toml: self.default_toml,
                user_toml: matches.get_one::<String>(user_toml).map(PathBuf::from),
                mock_data: self.mock_data,
                output: if self.print {
                    Output::Stdout
                } else {
                    Output::FileOnly
                },
            }))
        } else {
            let ids = ["default_toml", "mock_data", "print"].into_iter();
            reject(matches, ids, "requires a template: kubesup render TEMPLATE")?;
            RenderTarget::Package(Box::new(self.shared.into_arguments(matches)))
        };
        Ok(Arguments {
            target,
            directory: (!self.no_render).then_some(self.render_dir),
            verbosity: if self.quiet {
                Verbosity::Quiet
            } else {
                Verbosity::Normal
            },
        })
    }
}

/// Returns an error for each of these flags that is on the command line.
fn reject(
    matches: &ArgMatches,
    ids: impl Iterator<Item = &'static str>,
    reason: &str,
) -> Result<(), Vec<String>> {
    let errors: Vec<String> = ids
        .filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine))
        .map(|id| format!("--{} {reason}", id.replace('_', "-")))
        .collect();
    if errors.is_empty() {
        Ok(())
    } else {
        Err(errors)
    }
}
