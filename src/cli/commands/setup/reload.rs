//! Combines the flags for checking and reloading an edit with those of the recipe, and asks for the rest.

use kubesup_recipes::{EXIT_STATUS, Recipe};
use kubesup_settings::{Reconfigure, RestartRules, command};

use super::flags::{Flags, NONE};

/// The settings that decide what happens to an edit.
#[derive(Default)]
pub struct Reload {
    pub health_check: Option<String>,
    pub check: Option<String>,
    pub reconfigure: Option<String>,
    /// The value of `reconfigure-confirm`, or [`EXIT_STATUS`].
    confirmation: Option<String>,
    pub error: Option<String>,
    pub restart_rules: Option<String>,
}

impl Reload {
    /// Returns the settings of the flags alone.
    pub fn from_flags(flags: &Flags) -> Reload {
        let rules = &flags.restart_if_changed;
        Reload {
            health_check: flags.health_check.clone(),
            check: flags.check.clone().filter(|it| it != NONE),
            reconfigure: flags.reconfigure.clone(),
            confirmation: flags.reconfigure_confirm.clone(),
            error: flags.reconfigure_error.clone(),
            restart_rules: (!rules.is_empty()).then(|| rules.join("\n")),
        }
    }

    /// Returns the settings of the flags, and otherwise those of the recipe.
    pub fn new(flags: &Flags, recipe: Option<&Recipe>, has_live_files: bool) -> Reload {
        let mut reload = Reload::from_flags(flags);
        let Some(recipe) = recipe else {
            return reload;
        };
        let fill = |setting: &mut Option<String>, value: Option<&str>| {
            *setting = setting.take().or(value.map(str::to_owned));
        };
        fill(&mut reload.health_check, Some(&recipe.health_check));
        let has_own_method = match reload.method() {
            Some(given) => recipe.has_reload(&given),
            // Templates alone do not need the program's own watch, whose result kubesup cannot see.
            None => recipe.reload() != Some(Reconfigure::None) || has_live_files,
        };
        // Another method can have other messages, or none.
        if has_own_method {
            fill(&mut reload.reconfigure, Some(&recipe.reconfigure));
            let is_command = matches!(recipe.reload(), Some(Reconfigure::Exec(_)));
            let confirmation = recipe.reconfigure_confirm.as_deref();
            let confirmation = confirmation.or(is_command.then_some(EXIT_STATUS));
            fill(&mut reload.confirmation, confirmation);
            fill(&mut reload.error, recipe.reconfigure_error.as_deref());
        } else if reload
            .method()
            .is_some_and(|it| recipe.trusts_exit_status(&it))
        {
            fill(&mut reload.confirmation, Some(EXIT_STATUS));
        }
        if reload.reloads() {
            let rules = recipe.restart_if_changed.as_deref();
            fill(&mut reload.restart_rules, rules);
        }
        // A program that watches its files would confirm the reload during the check.
        let forbids_check =
            reload.method() == Some(Reconfigure::None) && reload.confirmation.is_some();
        if flags.check.is_none() && !forbids_check {
            let check = recipe.check.as_deref();
            fill(&mut reload.check, check.filter(|it| *it != NONE));
        }
        reload
    }

    /// Returns the reload method, which a parser has already validated.
    pub fn method(&self) -> Option<Reconfigure> {
        Reconfigure::parse(self.reconfigure.as_ref()?).ok()
    }

    /// Returns whether a running program gets an edit.
    pub fn reloads(&self) -> bool {
        let method = self.reconfigure.as_deref();
        method.is_some_and(|method| method != "restart")
    }

    /// Returns the value of the `reconfigure-confirm` annotation.
    pub fn confirmation(&self) -> Option<&str> {
        self.confirmation.as_deref().filter(|it| *it != EXIT_STATUS)
    }

    /// Returns the value of each setting that has one.
    pub fn values(&self) -> impl Iterator<Item = &String> {
        let commands = [&self.health_check, &self.check, &self.reconfigure];
        let patterns = [&self.confirmation, &self.error, &self.restart_rules];
        commands.into_iter().chain(patterns).flatten()
    }

    /// Returns the commands of the check, the health check and the reload.
    pub fn commands(&self) -> Vec<Vec<String>> {
        let prefixed = [&self.health_check, &self.reconfigure]
            .into_iter()
            .flatten();
        prefixed
            .filter_map(|value| value.strip_prefix("exec:"))
            .chain(self.check.as_deref())
            .filter_map(|text| command::parse(text).ok())
            .collect()
    }

    /// Returns a message for each setting that cannot work with the others.
    pub fn conflicts(&self, flags: &Flags, has_live_files: bool) -> Vec<String> {
        let mut problems = Vec::new();
        let rules = &flags.restart_if_changed;
        if !rules.is_empty()
            && let Err(error) = RestartRules::parse(&rules.join("\n"))
        {
            problems.push(format!(
                "invalid --restart-if-changed, where each flag is one line: {error}"
            ));
        }
        let is_asked_for = self.reconfigure.is_none() && has_live_files;
        if !self.reloads() && !is_asked_for {
            let has_rules = rules.iter().any(|rule| rule != NONE);
            let used = [
                ("--reconfigure-confirm", self.confirmation.is_some()),
                ("--reconfigure-error", self.error.is_some()),
                ("--restart-if-changed", has_rules),
            ];
            let given = used.into_iter().filter(|(_, is_given)| *is_given);
            problems.extend(given.map(|(flag, _)| {
                format!("cannot use {flag}, because every edit restarts the program; omit it, or pass a reload to --reconfigure")
            }));
        } else if self.confirmation.as_deref() == Some(EXIT_STATUS)
            && !matches!(self.method(), Some(Reconfigure::Exec(_)) | None)
        {
            problems.push(format!(
                "cannot use --reconfigure-confirm {EXIT_STATUS}, because only an exec: reload has an exit status"
            ));
        }
        problems
    }

    /// Describes each flag that kubesup still needs to tell a good edit of a live file from a bad one.
    pub fn missing_flags(&self) -> Vec<&'static str> {
        let mut missing = Vec::new();
        if self.health_check.is_none() {
            missing.push(
                "--health-check with a real request, such as http://pod-ip:80/ or exec:COMMAND",
            );
        }
        missing.extend(self.missing_reload_flags());
        missing
    }

    /// Describes those of the missing flags that are about the reload.
    pub fn missing_reload_flags(&self) -> Vec<&'static str> {
        let mut missing = Vec::new();
        if self.reconfigure.is_none() {
            missing.push("--reconfigure with the program's reload, such as signal:HUP, exec:COMMAND or http://:PORT/PATH, or restart");
        }
        match self.method() {
            _ if self.confirmation.is_some() => {}
            None if self.reconfigure.is_none() => missing.push(
                "--reconfigure-confirm, unless the reload is an HTTP request: pass line:REGEX, workers, or exit-status \
                 for a command that fails if the program refuses the reload",
            ),
            Some(Reconfigure::Signal(_)) => missing.push(
                "--reconfigure-confirm, because a signal has no response: pass workers if a reload starts new \
                 worker processes, or line:REGEX for a line that the program prints after a reload",
            ),
            Some(Reconfigure::Exec(_)) => missing.push(
                "--reconfigure-confirm, because some commands succeed although the program refuses the reload: pass \
                 exit-status if this command fails then, and otherwise workers or line:REGEX",
            ),
            _ => {}
        }
        if self.restart_rules.is_none() && self.method() != Some(Reconfigure::Restart) {
            missing.push(
                "--restart-if-changed with the settings that a reload ignores, such as 'settings: port, user', or none",
            );
        }
        missing
    }
}
