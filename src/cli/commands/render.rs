//! Implements `kubesup render`: renders templates as `kubesup run` does and writes the files, without running any
//! hooks.

pub mod arguments;
pub(super) mod time_limit;

use std::fs::File;
use std::io::{self, Read as _};
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use kubesup_os::files::{FilesError, Secrecy, export};
use kubesup_render::package::location::Location;
use kubesup_render::package::redaction::SecretPaths;
use kubesup_render::package::{Package, Source};
use kubesup_render::renderer::{RenderedConfig, Renderer};
use kubesup_render::template::Limits;
use kubesup_render::template::mock::Mock;
use kubesup_render::template::{self, Strictness, mock, undefined};
use kubesup_settings::{FileModes, Listen, Settings};

use super::failure::print_error;
use super::inspect::write;
use super::local_inputs::{self, LocalInputs};
use crate::commands::render::arguments::{Arguments, Output, RenderTarget, Template, Verbosity};
use crate::package::MAX_FILE;
use crate::{ProcessEnv, StartError, inputs};

/// Renders the template or package, or returns all errors.
pub fn render(arguments: &Arguments, process_env: &ProcessEnv) -> Result<(), StartError> {
    let log = |text: String| {
        if arguments.verbosity == Verbosity::Normal {
            print_error(&text);
        }
    };
    let written = match &arguments.target {
        RenderTarget::Template(template) => {
            let (name, text) = time_limit::run(|cancel| render_template(template, cancel, &log))?;
            if template.output == Output::Stdout {
                write(format!("{text}\n").as_bytes())?;
            }
            let write = |directory: &PathBuf| Ok(vec![export::file(directory, &name, &text)?]);
            arguments.directory.as_ref().map(write)
        }
        RenderTarget::Package(package) => {
            let (revision, modes) = render_package(package, process_env, &log)?;
            let secrecy = if revision.secret_paths.is_empty() {
                Secrecy::Open
            } else {
                Secrecy::Secret
            };
            let write = |directory: &PathBuf| {
                export::rendering(directory, &revision.files, secrecy, &modes)
            };
            arguments.directory.as_ref().map(write)
        }
    };
    let written = written
        .transpose()
        .map_err(|error: FilesError| StartError::Problems(vec![error.to_string()]))?;
    for path in written.into_iter().flatten() {
        log(format!("rendered {}", path.display()));
    }
    Ok(())
}

/// Renders a single template, and returns its file name and content.
fn render_template(
    template: &Template,
    cancel: &Arc<AtomicBool>,
    log: &dyn Fn(String),
) -> Result<(String, String), StartError> {
    let mut unreadable = Vec::new();
    let mut read = |path: &Path, description: &str| {
        log(format!("reading {description} {}", path.display()));
        match read_text(path) {
            Ok(text) => Some(Source {
                origin: Location::File(path.display().to_string()),
                text,
            }),
            Err(error) => {
                unreadable.push(format!(
                    "cannot read {description} {}: {error}",
                    path.display()
                ));
                None
            }
        }
    };
    let text = read(&template.path, "template");
    let mock = Mock {
        default_toml: read(&template.default_toml, "default.toml"),
        user_toml: template
            .user_toml
            .as_deref()
            .and_then(|path| read(path, "user.toml")),
        data: template
            .mock_data
            .as_deref()
            .and_then(|path| read(path, "mock data")),
    };
    let (Some(text), true) = (text, unreadable.is_empty()) else {
        return Err(StartError::Usage(unreadable));
    };
    let name = template
        .path
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let package = Package {
        config: [(name.clone(), text)].into(),
        ..Package::default()
    };
    let limits = Limits {
        cancel: Arc::clone(cancel),
        ..Limits::default()
    };
    // Report context errors and template errors together.
    let (context, templates) = match (
        mock::context(&mock),
        template::compile_within(&package, Strictness::Lenient, &limits),
    ) {
        (Ok(context), Ok(templates)) => (context, templates),
        (context, templates) => {
            let mut problems = context.err().map_or_default(lines);
            problems.extend(templates.err().map_or_default(lines));
            return Err(StartError::Problems(problems));
        }
    };
    for warning in templates.old_syntax() {
        log(format!("warning: {warning}"));
    }
    let mut rendered = templates
        .render(context, &SecretPaths::default(), &limits)
        .map_err(|errors| StartError::Problems(lines(errors)))?;
    for warning in undefined::locate(&package, &rendered.absent) {
        log(format!("warning: {warning}"));
    }
    for warning in &rendered.shadowed {
        log(format!("warning: {warning}"));
    }
    let text = rendered.files.pop_first().map_or_default(|(_, text)| text);
    Ok((name, text))
}

/// Reads a file or a pipe, up to the size of a file in a package.
fn read_text(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_FILE + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE {
        let reason = format!("it exceeds {} MiB; pass a smaller file", MAX_FILE >> 20);
        return Err(io::Error::other(reason));
    }
    String::from_utf8(bytes).map_err(io::Error::other)
}

/// Returns the first render that `kubesup run` would produce, and the file modes.
fn render_package(
    arguments: &inputs::Arguments,
    process_env: &ProcessEnv,
    log: &dyn Fn(String),
) -> Result<(RenderedConfig, FileModes), StartError> {
    let inputs = local_inputs::gather(arguments, process_env, NO_INPUT)?;
    let LocalInputs {
        state,
        base,
        settings,
        unknown,
        warnings,
    } = inputs;
    let paths = kubesup_service::paths(&settings, address(&settings));
    let result = time_limit::run(|cancel| {
        let mut renderer = Renderer::cancelled_by(cancel).allowing(unknown);
        renderer.make(&state, &base, &settings, &paths)
    });
    let revision = result.map_err(|errors| StartError::Problems(errors.lines()))?;
    for warning in revision
        .warnings
        .iter()
        .map(ToString::to_string)
        .chain(warnings)
    {
        log(format!("warning: {warning}"));
    }
    Ok((revision, settings.file_modes.clone()))
}

/// The error if no template, package or manifests are given.
const NO_INPUT: &str =
    "no input to render: specify a TEMPLATE, a package with --package, or manifests with -f";

/// Returns the address on which the HTTP server would listen.
pub(super) fn address(settings: &Settings) -> Option<SocketAddr> {
    settings.listen_http.map(|listen| match listen {
        Listen::At(address) => address,
        Listen::Any(port) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)),
    })
}

fn lines<E: ToString>(errors: Vec<E>) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}
