//! Defines the flags that describe how to run, check and reload a program.

use clap::Args;
use kubesup_recipes::workload::Ids;
use kubesup_recipes::{Recipe, for_image, parse_confirmation};
use kubesup_settings::private::Audience;
use kubesup_settings::{HealthCheck, LinePattern, Reconfigure, command, signal};

use crate::commands::DEFAULT_IMAGE;
use crate::commands::recipes::load;

/// The value that turns off a part of a recipe.
pub const NONE: &str = "none";

/// The flags that `init` and `adopt` share.
#[derive(Debug, Args)]
#[command(about = None, long_about = None)]
pub struct Flags {
    /// Name of a built-in recipe, path of a recipe file, or "none" [default: the recipe for the image, if any]
    #[arg(long, value_name = "NAME|FILE")]
    pub recipe: Option<String>,
    #[arg(long, value_name = "CHECK", value_parser = validated(HealthCheck::parse))]
    #[arg(
        help = "Check that fails if the program does not work: http[s]://pod-ip:PORT/PATH or exec:COMMAND \
                  [default: connect to the first TCP port]"
    )]
    pub health_check: Option<String>,
    /// Command that validates changed files before the program loads them, such as "nginx -t", or "none"
    #[arg(long, value_name = "COMMAND", value_parser = validated(command::parse))]
    pub check: Option<String>,
    #[arg(long, value_name = "METHOD", value_parser = validated(Reconfigure::parse))]
    #[arg(
        help = "Method for reloading the program: signal:HUP, http[s]://:PORT/PATH, exec:COMMAND, restart or none \
                  [default: an edit restarts the program]"
    )]
    pub reconfigure: Option<String>,
    /// Evidence that the program completed a reload, within 10 seconds: "workers", line:REGEX, output:TEXT, or
    /// "exit-status" if an exec: reload fails when the program refuses the edit
    #[arg(long, value_name = "EVIDENCE", value_parser = validated(parse_confirmation))]
    pub reconfigure_confirm: Option<String>,
    /// Pattern for the line with which the program reports a refused reload
    #[arg(long, value_name = "REGEX", value_parser = validated(LinePattern::parse))]
    pub reconfigure_error: Option<String>,
    /// Rule for the lines that a reload ignores, so that an edit of them restarts the program, such as
    /// "settings: port, user", or "none". Can be repeated
    #[arg(long, value_name = "RULE")]
    pub restart_if_changed: Vec<String>,
    /// Signal that stops the program gracefully [default: the image's STOPSIGNAL]
    #[arg(long, value_name = "SIGNAL", value_parser = validated(parse_signal))]
    pub stop_signal: Option<String>,
    /// User that runs the container. Any UID except 0 meets the restricted Pod Security Standard [default: the image's user]
    #[arg(long, value_name = "UID[:GID]")]
    pub user: Option<Ids>,
    /// kubesup image for the init container
    #[arg(long, value_name = "IMAGE", default_value = DEFAULT_IMAGE, value_parser = parse_image)]
    pub kubesup_image: String,
    /// Command that runs the program in the foreground. It replaces both the image's entrypoint and its command
    #[arg(last = true)]
    pub command: Vec<String>,
}

impl Flags {
    /// Returns the recipe of `--recipe`, or otherwise that of the image.
    pub fn recipe_for(&self, image: &str) -> Result<Option<Recipe>, Vec<String>> {
        let recipe = match self.recipe.as_deref() {
            Some(NONE) => None,
            Some(argument) => Some(load(argument)?),
            None => for_image(image).cloned(),
        };
        Ok(recipe.map(|it| it.for_version_of(Some(image))))
    }
}

/// Returns a parser that validates the value of a setting, and keeps its text for the annotation.
fn validated<T, E: ToString>(
    parse: fn(&str) -> Result<T, E>,
) -> impl Fn(&str) -> Result<String, String> + Clone {
    move |text| match parse(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(reason) => Err(Audience::Trusted.view(&reason.to_string()).into_owned()),
    }
}

fn parse_signal(text: &str) -> Result<i32, &'static str> {
    signal::number(text).ok_or("expected a name such as QUIT, or a number from 1 to 64")
}

/// Validates an image reference.
pub fn parse_image(text: &str) -> Result<String, &'static str> {
    if !text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[')
        || !text.chars().all(|c| c.is_ascii_graphic())
    {
        return Err("expected an image reference, such as nginx:1.28");
    }
    Ok(text.to_owned())
}
