//! Parses the command line, generates help, and collects all usage errors.

pub mod adopt;
pub mod check;
mod command_line;
pub mod config;
mod container;
pub mod copy;
pub mod diff;
mod failure;
mod group_target;
mod habitat;
pub mod init;
mod inspect;
mod install;
pub mod leader;
pub mod live;
mod local_inputs;
pub mod overview;
mod pod_references;
mod pod_settings;
pub mod rbac;
pub mod recipes;
pub mod render;
pub mod rollout;
mod run;
mod settings;
mod setup;
mod suggest;
mod workload_argument;
mod yaml_text;

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ErrorKind};
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser};
pub use container::complete_package;
use kubesup_os::log;
use kubesup_settings::printable::one_line;
use kubesup_settings::{keys, private};

use crate::{ProcessEnv, StartError, inputs};

/// The image that generated manifests use by default. `make release` sets the variable to its image.
const DEFAULT_IMAGE: &str = match option_env!("KUBESUP_RELEASE_IMAGE") {
    Some(image) => image,
    None => concat!("kubesup:", env!("CARGO_PKG_VERSION")),
};

/// A parsed command line.
#[derive(Debug)]
pub enum Invocation {
    /// Supervise a program.
    Run(Box<inputs::Arguments>),
    /// Copy kubesup into this directory.
    Install(PathBuf),
    /// Print this help or version text.
    Print(String),
    /// Run a command that does not need Linux.
    Client(Command),
}

/// A command that works on a user's machine.
#[derive(Debug)]
pub enum Command {
    /// Add kubesup to existing manifests.
    Adopt(Box<adopt::Arguments>),
    /// Write a new project.
    Init(Box<init::Arguments>),
    /// List the recipes, or print one for a chart.
    Recipes(recipes::Arguments),
    /// Copy directories of an image into volumes.
    Copy(copy::Arguments),
    /// Print the program's configuration.
    Config(Box<config::arguments::Arguments>),
    /// Print the required RBAC manifests.
    Rbac(Box<rbac::arguments::Arguments>),
    /// Validate the manifests.
    Check(Box<check::arguments::Arguments>),
    /// Show the leader or transfer leadership.
    Leader(Box<leader::arguments::Arguments>),
    /// Show or control a rollout.
    Rollout(Box<rollout::arguments::Arguments>),
    /// List the revisions of a workload.
    History(Box<rollout::history::Arguments>),
    /// Restore an earlier revision.
    Undo(Box<rollout::undo::Arguments>),
    /// Compare manifests with the Pods.
    Diff(Box<diff::arguments::Arguments>),
    /// Query or control a running supervisor.
    Live(Box<live::arguments::Arguments>),
    /// Render templates into a directory.
    Render(Box<render::arguments::Arguments>),
}

impl Command {
    /// Runs the command, and returns its exit code.
    pub fn execute(self) -> Result<i32, StartError> {
        let env = ProcessEnv::read();
        env.start_log(log::WriteMode::Direct)?;
        match self {
            Command::Adopt(arguments) => block_on(adopt::adopt(*arguments)),
            Command::Init(arguments) => block_on(init::init(*arguments, env)),
            Command::Recipes(arguments) => recipes::recipes(&arguments).map(|()| 0),
            Command::Copy(arguments) => copy::copy(&arguments).map(|()| 0),
            Command::Config(arguments) => config::config(&arguments, &env).map(|()| 0),
            Command::Render(arguments) => render::render(&arguments, &env).map(|()| 0),
            Command::Check(arguments) => check::check(&arguments, &env),
            Command::Rbac(arguments) => block_on(rbac::rbac(*arguments, env)),
            Command::Leader(arguments) => block_on(leader::leader(*arguments, env)),
            Command::Rollout(arguments) => block_on(rollout::rollout(*arguments, env)),
            Command::History(arguments) => block_on(rollout::history::history(*arguments, env)),
            Command::Undo(arguments) => block_on(rollout::undo::undo(*arguments, env)),
            Command::Diff(arguments) => block_on(diff::diff(*arguments, env)),
            Command::Live(arguments) => block_on(live::live(*arguments, env)),
        }
    }
}

fn block_on(command: impl Future<Output = Result<i32, StartError>>) -> Result<i32, StartError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| StartError::Unavailable(format!("cannot start the runtime: {error}")))?;
    runtime.block_on(command)
}

const HELP: &str = "\
Examples:
  # Run the demo from local manifests, without a cluster
  kubesup run -f examples/demo

  # Find the workloads that do not run their ConfigMaps, see the edit, and undo it
  kubesup status -A
  kubesup rollout history -n shop deployment/web --revision 381afbd44e3d
  kubesup rollout undo -n shop deployment/web";

/// Run a program in a Kubernetes Pod and keep its configuration up to date
#[derive(Parser)]
#[command(name = "kubesup", version, after_help = HELP)]
enum Cli {
    /// Add kubesup to the workloads of a kustomization or of plain manifests
    Adopt(Box<adopt::Arguments>),
    /// Write a project that runs a program and its configuration files on Kubernetes
    Init(Box<init::Arguments>),
    /// List the programs that init knows, or print the settings of one for a chart
    Recipes(recipes::Arguments),
    /// Run and supervise a program, and reconfigure it when its configuration changes
    Run(run::RunFlags),
    /// Render a template, or all hooks and configuration files of a package
    Render(render::arguments::RenderFlags),
    /// Print the program's merged configuration
    Config(config::arguments::ConfigFlags),
    /// Copy the kubesup binary into a directory
    Install(install::InstallFlags),
    /// Copy directories of an image into the volumes that replace them
    Copy(copy::Arguments),
    /// Check manifests for errors
    Check(check::arguments::CheckFlags),
    /// Print the permissions and the other objects that each Pod needs
    Rbac(rbac::arguments::RbacFlags),
    /// Show the leader of a service group, or transfer leadership
    #[command(subcommand)]
    Leader(leader::arguments::LeaderCommand),
    /// Compare the configuration in a checkout with what the Pods run
    Diff(Box<diff::arguments::Arguments>),
    /// Show, undo or control the rollout of a ConfigMap edit
    #[command(subcommand)]
    Rollout(rollout::arguments::RolloutCommand),
    #[command(flatten)]
    Live(live::arguments::LiveCommand),
}

impl Cli {
    /// Converts the parsed flags. `matches` contains the flags that are generated from tables.
    fn into_invocation(
        self,
        matches: &ArgMatches,
        is_plugin: bool,
    ) -> Result<Invocation, Vec<String>> {
        let matches = matches.subcommand().map_or(matches, |(_, inner)| inner);
        Ok(match self {
            Cli::Run(flags) => {
                let arguments = flags.into_arguments(matches);
                let package = arguments.package.as_deref();
                if let Some(name) = package.filter(|name| suggest::is_program(name)) {
                    return Err(vec![format!(
                        "invalid package {}: expected an identifier or a path",
                        private::mark(name)
                    )]);
                }
                Invocation::Run(Box::new(arguments))
            }
            Cli::Render(flags) => {
                Invocation::Client(Command::Render(Box::new(flags.into_arguments(matches)?)))
            }
            Cli::Config(flags) => Invocation::Client(flags.into_command(matches)),
            Cli::Adopt(arguments) => Invocation::Client(Command::Adopt(arguments)),
            Cli::Init(arguments) => Invocation::Client(Command::Init(arguments)),
            Cli::Recipes(arguments) => Invocation::Client(Command::Recipes(arguments)),
            Cli::Install(flags) => Invocation::Install(flags.directory),
            Cli::Copy(arguments) => Invocation::Client(Command::Copy(arguments)),
            Cli::Check(flags) => {
                Invocation::Client(Command::Check(Box::new(flags.into_arguments(matches))))
            }
            Cli::Rbac(flags) => {
                Invocation::Client(Command::Rbac(Box::new(flags.into_arguments(matches))))
            }
            Cli::Leader(command) => {
                Invocation::Client(Command::Leader(Box::new(command.into_arguments())))
            }
            Cli::Rollout(command) => Invocation::Client(command.into_command()),
            Cli::Diff(arguments) => Invocation::Client(Command::Diff(arguments)),
            Cli::Live(command) => {
                let mut arguments = command.into_arguments()?;
                if is_plugin {
                    arguments = arguments.for_plugin(PLUGIN)?;
                }
                Invocation::Client(Command::Live(Box::new(arguments)))
            }
        })
    }
}

/// Returns the definition of the command line, for generating completions and man pages.
pub fn definition() -> clap::Command {
    Cli::command()
}

/// Parses the command line, including the program name. The error lists every problem, and marks the
/// arguments in it as private.
pub fn parse(arguments: &[OsString]) -> Result<Invocation, Vec<String>> {
    let command = Cli::command().bin_name(program(arguments));
    if let Some(problem) = suggest::unknown_command(&command, arguments) {
        return Err(vec![problem]);
    }
    let (accepted, problems) = without_unknown_flags(&command, arguments);
    let is_plugin = program(arguments) == PLUGIN;
    let parsed = to_invocation(
        command.clone().try_get_matches_from(accepted),
        problems,
        is_plugin,
    );
    // If `--` is missing, suggest adding it instead of reporting the program's flags as unknown.
    parsed.map_err(|problems| match suggest::program(&command, arguments) {
        Some(problem) => vec![problem],
        None => problems,
    })
}

fn to_invocation(
    matches: Result<ArgMatches, clap::Error>,
    mut problems: Vec<String>,
    is_plugin: bool,
) -> Result<Invocation, Vec<String>> {
    match matches.and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches))) {
        Ok((cli, matches)) if problems.is_empty() => cli.into_invocation(&matches, is_plugin),
        Ok(_) => Err(problems),
        Err(error) => match error.kind() {
            ErrorKind::DisplayHelp
            | ErrorKind::DisplayVersion
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                Ok(Invocation::Print(error.render().to_string()))
            }
            _ => {
                problems.push(private::mark(&format_clap_error(error)));
                Err(problems)
            }
        },
    }
}

/// Formats the cause and the tips on one line. kubesup adds its own prefix and its own reference to the help.
fn format_clap_error(mut error: clap::Error) -> String {
    error.remove(ContextKind::Usage);
    let without_help = clap::Command::new("kubesup").disable_help_flag(true);
    let text = error.with_cmd(&without_help).render().to_string();
    let paragraphs: Vec<String> = text
        .trim_start_matches("error: ")
        .split("\n\n")
        .map(one_line)
        .collect();
    paragraphs.join("; ")
}

/// The command name when kubesup runs as a kubectl plugin.
const PLUGIN: &str = "kubectl kubesup";

/// Returns the command name for messages, based on the name of the executable.
pub fn program(arguments: &[OsString]) -> &'static str {
    let file = arguments
        .first()
        .and_then(|path| Path::new(path).file_name());
    let name = file.and_then(OsStr::to_str).unwrap_or_default();
    if name.replace('_', "-").starts_with("kubectl-kubesup") {
        PLUGIN
    } else {
        "kubesup"
    }
}

/// Returns the name of the subcommand, if valid.
pub fn subcommand_name(arguments: &[OsString]) -> Option<&str> {
    let name = arguments.get(1)?.to_str()?;
    Cli::command()
        .find_subcommand(name)
        .is_some()
        .then_some(name)
}

/// Removes all unknown flags and returns an error with a suggestion for each. clap would report only the first.
fn without_unknown_flags(
    command: &clap::Command,
    arguments: &[OsString],
) -> (Vec<OsString>, Vec<String>) {
    let mut subcommand = None;
    for name in arguments.iter().skip(1) {
        let Some(found) = subcommand.unwrap_or(command).find_subcommand(name) else {
            break;
        };
        subcommand = Some(found);
    }
    let flags: Vec<&str> = subcommand
        .into_iter()
        .flat_map(clap::Command::get_arguments)
        .filter_map(clap::Arg::get_long)
        .chain(["help", "version"])
        .collect();
    let mut accepted = Vec::new();
    let mut problems = Vec::new();
    let mut rest = arguments.iter().peekable();
    while let Some(argument) = rest.next() {
        if argument == "--" {
            accepted.push(argument.clone());
            accepted.extend(rest.by_ref().cloned());
            break;
        }
        let name = argument
            .to_str()
            .and_then(|text| text.strip_prefix("--"))
            .map(|text| text.split('=').next().unwrap_or(text));
        match name {
            Some(name) if !flags.contains(&name) => {
                let unknown = private::mark(&format!("--{name}"));
                problems.push(match keys::did_you_mean(name, flags.iter().copied()) {
                    Some(flag) => format!("unknown flag {unknown}; did you mean --{flag}?"),
                    None => format!("unknown flag {unknown}"),
                });
                // Without `=`, the next argument is the flag's value, unless it is another flag.
                if !argument.to_string_lossy().contains('=') {
                    rest.next_if(|next| !starts_with_dash(next));
                }
            }
            _ => accepted.push(argument.clone()),
        }
    }
    (accepted, problems)
}

fn starts_with_dash(argument: &OsStr) -> bool {
    argument.as_encoded_bytes().first() == Some(&b'-')
}

#[cfg(test)]
mod tests {
    use kubesup_cluster::port_forward::PodSelection;
    use kubesup_settings::Key;
    use kubesup_settings::private::Audience;

    use super::*;

    fn parse_line(words: &str) -> Result<Invocation, Vec<String>> {
        let words: Vec<OsString> = words.split(' ').map(OsString::from).collect();
        let shown = |problem: &String| Audience::Trusted.view(problem).into_owned();
        parse(&words).map_err(|problems| problems.iter().map(shown).collect())
    }

    fn run(words: &str) -> inputs::Arguments {
        match parse_line(words) {
            Ok(Invocation::Run(arguments)) => *arguments,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn parses_flags_and_preserves_command() {
        let arguments = run(
            "kubesup run -f dir --group blue --health-check-interval=5s -- nginx -g daemon off; --root",
        );
        assert_eq!(arguments.manifests, [PathBuf::from("dir")]);
        assert_eq!(arguments.flags.values[&Key::Group].text, "blue");
        assert_eq!(arguments.flags.values[&Key::HealthCheckInterval].text, "5s");
        assert_eq!(
            arguments.command,
            ["nginx", "-g", "daemon", "off;", "--root"]
        );
    }

    #[test]
    fn parses_settings_file_and_container() {
        let arguments = run("kubesup run --config a.yaml --container web");
        assert_eq!(arguments.settings_file, Some("a.yaml".into()));
        assert_eq!(arguments.container.as_deref(), Some("web"));
    }

    fn render(words: &str) -> render::arguments::Arguments {
        match parse_line(words) {
            Ok(Invocation::Client(Command::Render(arguments))) => *arguments,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn config_accepts_run_flags() {
        let config = |words: &str| match parse_line(words) {
            Ok(Invocation::Client(Command::Config(arguments))) => *arguments,
            other => panic!("{other:?}"),
        };
        let plain = config("kubesup config -f dir --package p --group blue");
        assert_eq!(
            plain.config_format,
            config::arguments::ConfigFormat::Document
        );
        assert_eq!(
            plain.run,
            run("kubesup run -f dir --package p --group blue")
        );
        let explained = config("kubesup config --explain --package p");
        assert_eq!(
            explained.config_format,
            config::arguments::ConfigFormat::Explained
        );
    }

    #[test]
    fn render_template_accepts_hab_plan_render_flags() {
        let plain = render("kubesup render config/app.conf");
        let render::arguments::RenderTarget::Template(template) = plain.target else {
            panic!("a template");
        };
        assert_eq!(
            (
                template.default_toml.to_str(),
                template.user_toml,
                template.mock_data,
                template.output
            ),
            (
                Some("./default.toml"),
                None,
                None,
                render::arguments::Output::FileOnly
            )
        );
        assert_eq!(
            (plain.directory, plain.verbosity),
            (
                Some("./results".into()),
                render::arguments::Verbosity::Normal
            )
        );
        let short = "kubesup render t -d d -u u -m m -r r -p -q";
        let long = "kubesup render --default-toml d --user-toml u --mock-data m --render-dir r --print --quiet t";
        assert_eq!(render(short), render(long));
        assert_eq!(render("kubesup render -n t").directory, None);
    }

    #[test]
    fn render_package_accepts_run_flags() {
        let arguments =
            render("kubesup render -f dir --package p --group blue -r out -- nginx -g x");
        let render::arguments::RenderTarget::Package(package) = arguments.target else {
            panic!("a package");
        };
        let run = run("kubesup run -f dir --package p --group blue -- nginx -g x");
        assert_eq!(*package, run);
        assert_eq!(arguments.directory, Some("out".into()));
    }

    #[test]
    fn render_rejects_mixed_template_and_package_flags() {
        assert_eq!(
            parse_line("kubesup render -f dir -d x -p").expect_err("problems"),
            [
                "--default-toml requires a template: kubesup render TEMPLATE",
                "--print requires a template: kubesup render TEMPLATE"
            ]
        );
        assert_eq!(
            parse_line("kubesup render t --group x -f dir").expect_err("problems"),
            [
                "--filename applies only to a package; remove the flag or TEMPLATE",
                "--group applies only to a package; remove the flag or TEMPLATE"
            ]
        );
    }

    #[test]
    fn habitat_switches_map_to_settings() {
        let arguments = run("kubesup run -D --json-logging -t standalone");
        let text = |key| arguments.flags.values[&key].text.as_str();
        assert_eq!(text(Key::ListenHttp), "none");
        assert_eq!(text(Key::LogFormat), "json");
        assert_eq!(text(Key::Topology), "standalone");
        assert_eq!(arguments.warnings, Vec::<String>::new());
    }

    #[test]
    fn accepts_package_in_hab_sup_run_positions() {
        for words in [
            "kubesup run core/redis --peer a b",
            "kubesup run --group x core/redis",
            "kubesup run --peer a core/redis",
            "kubesup run --bind db:pg core/redis",
            "kubesup run --peer a --bind db:pg cache:x core/redis -D",
        ] {
            assert_eq!(run(words).package.as_deref(), Some("core/redis"), "{words}");
        }
        let arguments = run("kubesup run --bind db:pg cache:x core/redis");
        assert_eq!(arguments.flags.values[&Key::Bind].text, "db:pg,cache:x");
        assert_eq!(run("kubesup run --peer a b").package, None);
    }

    #[test]
    fn reports_all_unknown_flags_with_suggestions() {
        let problems =
            parse_line("kubesup run --gruop x --listen-htp=y --frobnicate").expect_err("problems");
        assert_eq!(
            problems,
            [
                "unknown flag --gruop; did you mean --group?",
                "unknown flag --listen-htp; did you mean --listen-http?",
                "unknown flag --frobnicate"
            ]
        );
    }

    #[test]
    fn reports_missing_value_with_other_errors() {
        let problems = parse_line("kubesup run --frobnicate --group").expect_err("problems");
        assert_eq!(problems.len(), 2, "{problems:#?}");
    }

    #[test]
    fn clap_error_is_one_line_without_usage() {
        for (words, expected) in [
            (
                "kubesup status -o jsn",
                "invalid value 'jsn' for '--output <FORMAT>' [possible values: table, wide, json, yaml]; \
                 tip: a similar value exists: 'json'",
            ),
            (
                "kubesup install",
                "the following required arguments were not provided: <DIR>",
            ),
        ] {
            assert_eq!(parse_line(words).expect_err(words), [expected]);
        }
    }

    #[test]
    fn boolean_flag_value_is_optional() {
        let once = |words: &str| run(words).flags.values[&Key::Once].text.clone();
        assert_eq!(once("kubesup run --once -- true"), "true");
        assert_eq!(once("kubesup run --once --group a -- true"), "true");
        assert_eq!(once("kubesup run --once=false -- true"), "false");
    }

    #[test]
    fn prints_help_and_version() {
        for words in [
            "kubesup --help",
            "kubesup run --help",
            "kubesup --version",
            "kubesup",
        ] {
            assert!(
                matches!(parse_line(words), Ok(Invocation::Print(_))),
                "{words}"
            );
        }
    }

    #[test]
    fn every_command_has_examples_that_parse() {
        let mut pending = vec![("kubesup".to_owned(), Cli::command())];
        while let Some((path, command)) = pending.pop() {
            let Ok(Invocation::Print(help)) = parse_line(&format!("{path} --help")) else {
                panic!("{path} has no help");
            };
            let (_, examples) = help.split_once("\nExamples:\n").expect(&path);
            let examples = examples.replace("\\\n", "");
            let examples: Vec<&str> = examples
                .lines()
                .map(str::trim)
                .filter(|line| !line.is_empty() && !line.starts_with('#'))
                .collect();
            assert!(!examples.is_empty(), "{path} has no example");
            for example in examples {
                assert!(example.starts_with(&path), "{path}: {example}");
                let words = kubesup_settings::command::parse(example).expect(example);
                let words: Vec<OsString> = words.into_iter().map(OsString::from).collect();
                if let other @ (Err(_) | Ok(Invocation::Print(_))) = parse(&words) {
                    panic!("{example}: {other:?}");
                }
            }
            for subcommand in command.get_subcommands() {
                pending.push((
                    format!("{path} {}", subcommand.get_name()),
                    subcommand.clone(),
                ));
            }
        }
    }

    #[test]
    fn help_shows_setting_defaults_and_variables() {
        for (key, flag) in settings::keys().zip(settings::flags()) {
            let help = flag.get_help().expect("help text").to_string();
            let variable = format!("[env: {}]", key.environment_name());
            assert!(help.ends_with(&variable), "{help}");
            assert!(help.matches("[default: ").count() <= 1, "{help}");
            if let Some(default) = key.default() {
                assert!(help.contains(&format!("[default: {default}]")), "{help}");
            }
        }
    }

    #[test]
    fn selects_pods_with_kubectl_syntax() {
        let live = |words: &str| match parse_line(words) {
            Ok(Invocation::Client(Command::Live(arguments))) => arguments.remote,
            other => panic!("{other:?}"),
        };
        assert_eq!(live("kubesup status"), None);
        let selected = live("kubesup status -n shop -l app=demo --context prod").expect("Pods");
        assert_eq!(
            selected.selection,
            PodSelection::Labels("app=demo".to_owned())
        );
        assert_eq!(selected.cluster_options.namespace.as_deref(), Some("shop"));
        let named = live("kubesup history a b --since 1h").expect("Pods");
        assert_eq!(
            named.selection,
            PodSelection::Pods(vec!["a".to_owned(), "b".to_owned()])
        );
        for words in [
            "kubesup history -n shop",
            "kubesup history a -f",
            "kubesup status a --root x",
            "/usr/bin/kubectl-kubesup history",
        ] {
            assert_eq!(parse_line(words).expect_err(words).len(), 1, "{words}");
        }
    }

    #[test]
    fn plugin_usage_shows_kubectl_name() {
        match parse_line("/usr/bin/kubectl-kubesup status --help") {
            Ok(Invocation::Print(help)) => {
                assert!(help.contains("Usage: kubectl kubesup status"), "{help}");
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn kubeconfig_conflicts_with_manifests() {
        assert_eq!(
            parse_line("kubesup run -f a --kubeconfig b")
                .expect_err("problems")
                .len(),
            1
        );
    }
}
