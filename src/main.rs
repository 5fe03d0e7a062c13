//! The kubesup binary: parses the command line and runs the command. Only `run` and `install` need Linux.

#[cfg(target_os = "linux")]
mod app;
#[cfg(not(target_os = "linux"))]
#[path = "unsupported.rs"]
mod app;

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use kubesup_cli::commands::{self, Invocation};
use kubesup_cli::{StartError, error};
use kubesup_os::stdio;

fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    #[cfg(target_os = "linux")]
    if let Some(code) = kubesup_os::process::launch(&arguments) {
        return ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX));
    }
    // Save the working directory before kubesup changes it.
    let directory = std::env::current_dir().ok();
    let code = match commands::parse(&arguments) {
        Ok(Invocation::Print(text)) => {
            // A closed pipe is not an error.
            let _ = std::io::stdout().write_all(text.as_bytes());
            Ok(0)
        }
        Ok(Invocation::Run(arguments)) => app::run(*arguments, directory.as_deref()),
        Ok(Invocation::Install(directory)) => app::install(&directory).map(|()| 0),
        Ok(Invocation::Client(command)) => command.execute(),
        Err(problems) => {
            let format = commands::check::arguments::format(&arguments);
            commands::check::failed(format, StartError::Usage(problems))
        }
    };
    let code = code.unwrap_or_else(|error| {
        let command = commands::subcommand_name(&arguments).unwrap_or_default();
        #[cfg(target_os = "linux")]
        if command == "run" {
            // `kubectl describe pod` does not show stderr.
            let variable = std::env::var_os(app::variable_name());
            app::write_termination_message(
                &arguments,
                variable.as_deref(),
                directory.as_deref(),
                &error,
            );
        }
        error::report(commands::program(&arguments), command, &error)
    });
    stdio::finish();
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}
