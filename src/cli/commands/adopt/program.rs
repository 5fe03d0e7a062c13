//! Determines the command and the user with which a container runs its program today.

use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{Container, PodSpec};
use kubesup_check::shell;
use kubesup_recipes::{Placeholders, Recipe};
use kubesup_settings::command::expand;

use crate::commands::setup::flags::Flags;
use crate::commands::setup::image::Config;
use crate::commands::setup::user::User;

/// A command line, in the two parts of a container. The words are escaped for the kubelet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct CommandLine {
    /// The container's `command`, or the image's entrypoint.
    pub(super) entrypoint: Vec<String>,
    /// The container's `args`, or the image's command. They stay separate, so that an overlay can still replace them.
    pub(super) args: Vec<String>,
}

impl CommandLine {
    /// Returns the command of the flags, or otherwise the one that Kubernetes runs.
    pub(super) fn new(flags: &Flags, container: &Container, image: Option<&Config>) -> CommandLine {
        let given = |words: &Option<Vec<String>>| words.clone().filter(|it| !it.is_empty());
        let escaped = |words: &[String]| words.iter().map(|it| it.replace('$', "$$")).collect();
        let (entrypoint, args) = match (given(&container.command), given(&container.args)) {
            _ if !flags.command.is_empty() => (flags.command.clone(), Vec::new()),
            (Some(command), args) => (command, args.unwrap_or_default()),
            (None, args) => (
                escaped(image.map_or_default(Config::entrypoint)),
                args.unwrap_or_else(|| {
                    escaped(image.and_then(|it| it.cmd.as_deref()).unwrap_or_default())
                }),
            ),
        };
        let length = entrypoint.len();
        let mut entrypoint = shell::with_exec([entrypoint, args].concat());
        let args = entrypoint.split_off(length);
        CommandLine { entrypoint, args }
    }

    pub(super) fn words(&self) -> Vec<String> {
        [&self.entrypoint[..], &self.args].concat()
    }

    /// Replaces a path in each word that ends in it, and returns whether there was one.
    pub(super) fn redirect(&mut self, from: &str, to: &str) -> bool {
        let mut is_found = false;
        for word in self.entrypoint.iter_mut().chain(&mut self.args) {
            if let Some(flag) = word
                .strip_suffix(from)
                .filter(|it| it.is_empty() || it.ends_with('='))
            {
                *word = format!("{flag}{to}");
                is_found = true;
            }
        }
        is_found
    }
}

/// The words of a command line and of its shell script, as the program gets them.
pub(super) struct Invocation {
    /// The words of the steps that precede the program.
    preparation: Vec<String>,
    words: Vec<String>,
    directory: PathBuf,
}

impl Invocation {
    pub(super) fn new(
        command: &CommandLine,
        container: &Container,
        image: Option<&Config>,
    ) -> Invocation {
        let words: Vec<_> = command
            .words()
            .iter()
            .map(|it| expanded(it, container))
            .collect();
        let (preparation, program) = shell::split_at_program(&words);
        let directory = container.working_dir.as_deref();
        let directory = directory.or(image.and_then(|it| it.working_dir.as_deref()));
        Invocation {
            preparation,
            words: program,
            directory: Path::new("/").join(directory.unwrap_or_default()),
        }
    }

    fn path(&self, word: &str) -> PathBuf {
        let value = word.rsplit('=').next().unwrap_or(word);
        self.directory.join(value).components().collect()
    }

    /// Returns whether an argument of the program is this path.
    pub(super) fn names(&self, path: &Path) -> bool {
        let mut values = self
            .words
            .iter()
            .skip(1)
            .filter(|it| !it.is_empty() && !it.ends_with('='));
        values.any(|word| self.path(word) == path)
    }

    /// Returns whether an earlier step of a shell script names this path, as `envsubst` or `cp` do.
    pub(super) fn prepares_with(&self, path: &Path) -> bool {
        self.preparation.iter().any(|word| self.path(word) == path)
    }

    /// Returns the value of the flag with which the recipe's command names the main file.
    pub(super) fn main_file(&self, recipe: &Recipe) -> Option<PathBuf> {
        let own = recipe.program()?;
        let at = own.iter().position(|it| Placeholders::needs_file(it))?;
        let flag = match own.get(at)?.split_once('=') {
            Some((flag, _)) => flag,
            None => own
                .get(at.checked_sub(1)?)
                .filter(|it| it.starts_with('-'))?,
        };
        let mut words = self.words.iter();
        while let Some(word) = words.next() {
            let (name, value) = word.split_once('=').unzip();
            if name.unwrap_or(word).trim_start_matches('-') == flag.trim_start_matches('-') {
                return Some(self.path(value.or_else(|| Some(words.next()?))?));
            }
        }
        None
    }
}

/// Returns whether the manifest or a flag replaces the image's entrypoint.
pub(super) fn has_command(flags: &Flags, container: &Container) -> bool {
    !flags.command.is_empty() || container.command.as_ref().is_some_and(|it| !it.is_empty())
}

/// Expands `$(NAME)` with the literal variables of the container.
pub(super) fn expanded(word: &str, container: &Container) -> String {
    expand(word, |name| {
        let mut variables = container.env.iter().flatten();
        variables.rfind(|it| it.name == name)?.value.as_deref()
    })
}

/// Returns the user that the manifest or a flag sets, if any.
pub(super) fn declared_user(flags: &Flags, spec: &PodSpec, container: &Container) -> Option<User> {
    let (own, pod) = (
        container.security_context.as_ref(),
        spec.security_context.as_ref(),
    );
    let uid = flags.user.map(|ids| ids.uid.into());
    let uid = uid
        .or_else(|| own?.run_as_user)
        .or_else(|| pod?.run_as_user);
    match (uid, forbids_root(spec, container)) {
        (Some(0), _) => Some(User::Root),
        (Some(_), _) | (None, true) => Some(User::Numeric),
        (None, _) => None,
    }
}

/// Returns whether `runAsNonRoot` applies to the container.
pub(super) fn forbids_root(spec: &PodSpec, container: &Container) -> bool {
    let own = container
        .security_context
        .as_ref()
        .and_then(|it| it.run_as_non_root);
    own.or_else(|| spec.security_context.as_ref()?.run_as_non_root) == Some(true)
}
