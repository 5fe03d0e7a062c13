//! Defines the warnings about a configuration that renders successfully.

use crate::package::layers::{OverriddenKey, UnusedKey};
use crate::package::location::{Located, Location};
use crate::template::TemplateError;
use crate::template::shadowed::RootArgument;
use crate::template::undefined::UndefinedValue;

/// A likely mistake that does not prevent rendering. Displays as one line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RenderWarning {
    /// A template uses syntax that worked differently in Habitat 1.
    #[error("{0}")]
    OldSyntax(TemplateError),
    /// A template prints an undefined value.
    #[error("{0}")]
    Undefined(UndefinedValue),
    /// A block hides the value of a condition or another helper argument.
    #[error("{0}")]
    Shadowed(RootArgument),
    /// A file depends on the Pods of a bound Service, and the program cannot reload it.
    #[error(
        "bind {bind}: {file} names the Service's Pods, so an endpoint change needs a restart, which can wait for minutes \
         while requests fail; append :address to the bind, or reload a file in config/ with kubesup.dev/reconfigure"
    )]
    RestartingBind {
        /// The bind's name.
        bind: String,
        /// The rendered file, such as `config/app.conf`.
        file: String,
    },
    /// A key has no default, and no template reads it.
    #[error("{0}")]
    UnusedKey(UnusedKey),
    /// A key overrides a value from a Secret, or a value that an edit has changed.
    #[error("{0}")]
    OverriddenKey(OverriddenKey),
    /// A template reads a `cfg.port` that changes if the bound Service gains a port.
    #[error(
        "bind {bind}: cfg.port is the Service's first port, currently {port}, so a new port can replace it; read the \
         port by its name, as in cfg.{port}, or annotate the Service with kubesup.dev/export.port"
    )]
    PortByOrder {
        /// The bind's name.
        bind: String,
        /// The name of the Service's first port.
        port: String,
    },
    /// The container's `env` overrides variables of the `env` setting. The message lists them.
    #[error("{0}")]
    ShadowedVariables(String),
    /// A `files:` line of `restart-if-changed` almost names a file.
    #[error(
        "restart-if-changed names {name}, which is not among the files, so those rules restart nothing; did you mean {file}?"
    )]
    MisspelledRuleFile {
        /// The name in the rule.
        name: String,
        /// The file with a similar name.
        file: String,
    },
    /// The package has a `run` hook, which takes precedence over the command.
    #[error("the command after -- is ignored because the package has a run hook")]
    IgnoredCommand,
}

impl Located for RenderWarning {
    fn location(&self) -> Option<&Location> {
        match self {
            RenderWarning::OldSyntax(error) => error.location(),
            RenderWarning::Undefined(value) => Some(&value.origin),
            RenderWarning::Shadowed(argument) => Some(&argument.origin),
            RenderWarning::UnusedKey(key) => Some(&key.origin),
            RenderWarning::OverriddenKey(key) => Some(&key.origin),
            RenderWarning::PortByOrder { .. }
            | RenderWarning::ShadowedVariables(_)
            | RenderWarning::RestartingBind { .. }
            | RenderWarning::MisspelledRuleFile { .. }
            | RenderWarning::IgnoredCommand => None,
        }
    }

    fn line(&self) -> Option<usize> {
        match self {
            RenderWarning::OldSyntax(error) => error.line(),
            RenderWarning::Undefined(value) => value.line,
            RenderWarning::Shadowed(argument) => Some(argument.line),
            _ => None,
        }
    }
}
