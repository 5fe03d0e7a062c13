//! Builds the hook environment of an installed package, as Habitat does.
//!
//! Combines `RUNTIME_ENVIRONMENT` without its `PATH`, a `PATH` from the package and its dependencies, and
//! `RUNTIME_ENVIRONMENT_PATHS`. [`inherit`] appends the supervisor's `PATH`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::super::ident::Ident;
use super::{Metafiles, Problem};

const PATH: &str = "PATH";
/// The supervisor's value of this variable overrides the value that a package sets for its dependencies.
const SSL_CERT_FILE: &str = "SSL_CERT_FILE";
/// The directory of installed packages, relative to the file system root.
pub const PACKAGES: &str = "hab/pkgs";

/// The inputs for building the environment.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// The package's metafiles.
    pub files: &'a Metafiles,
    /// The package identifier.
    pub ident: &'a Ident,
    /// The package directory.
    pub directory: &'a Path,
    /// The directory that contains `hab/pkgs`. This is `/` unless the package is read from outside its image.
    pub root: &'a Path,
    /// The `PATH` metafiles of the dependencies, direct dependencies first. Used only without `RUNTIME_PATH`.
    pub dependencies: &'a [(Ident, String)],
    /// The `PATH` of the latest installed `core/busybox-static`, which Habitat adds for every service.
    pub interpreter: Option<&'a (Ident, String)>,
}

/// Returns the directory that contains `hab/pkgs`, or `/` if the package is not in its standard location.
pub fn root(directory: &Path, ident: &Ident) -> PathBuf {
    let install_path = Path::new(PACKAGES).join(ident.to_string());
    let ancestor = directory.ancestors().nth(install_path.components().count());
    match ancestor {
        Some(ancestor) if directory.ends_with(&install_path) => ancestor.to_owned(),
        _ => PathBuf::from("/"),
    }
}

/// Returns the environment and all errors in the metafiles.
pub fn compose(input: &Input<'_>) -> (BTreeMap<String, String>, Vec<Problem>) {
    let mut problems = Vec::new();
    let mut environment = variables(input.files, "RUNTIME_ENVIRONMENT", &mut problems);
    // This `PATH` exists only for old Habitat Supervisors.
    environment.remove(PATH);
    let mut path = match input.files.get("RUNTIME_PATH") {
        Some(text) => split(text),
        None => legacy(input),
    };
    if let Some((ident, text)) = input.interpreter {
        path.extend(own(text, ident, None));
    }
    if !path.is_empty() {
        environment.insert(PATH.to_owned(), rooted(&path, input.root));
    }
    for (name, value) in variables(input.files, "RUNTIME_ENVIRONMENT_PATHS", &mut problems) {
        let value = rooted(&split(&value), input.root);
        environment.insert(name, value);
    }
    (environment, problems)
}

/// Returns the environment of a plan. Paths are used unchanged, because a plan is not installed and has no
/// dependencies.
pub fn of_plan(files: &Metafiles) -> (BTreeMap<String, String>, Vec<Problem>) {
    let mut problems = Vec::new();
    let mut environment = variables(files, "RUNTIME_ENVIRONMENT", &mut problems);
    environment.remove(PATH);
    environment.extend(variables(files, "RUNTIME_ENVIRONMENT_PATHS", &mut problems));
    let path = files.get("RUNTIME_PATH").map(|text| text.trim());
    if let Some(path) = path.filter(|path| !path.is_empty()) {
        environment.insert(PATH.to_owned(), path.to_owned());
    }
    (environment, problems)
}

/// Appends the supervisor's `PATH` to the package's, and gives the supervisor's `SSL_CERT_FILE` precedence.
pub fn inherit(environment: &mut BTreeMap<String, String>, inherited: &BTreeMap<String, String>) {
    if inherited.contains_key(SSL_CERT_FILE) {
        environment.remove(SSL_CERT_FILE);
    }
    let parts = [environment.get(PATH), inherited.get(PATH)];
    let parts: Vec<&str> = parts
        .into_iter()
        .flatten()
        .map(String::as_str)
        .filter(|part| !part.is_empty())
        .collect();
    if !parts.is_empty() {
        let path = parts.join(":");
        environment.insert(PATH.to_owned(), path);
    }
}

/// Builds `PATH` for packages that predate `RUNTIME_PATH`: the package's directories, then those of its dependencies,
/// without duplicates.
fn legacy(input: &Input<'_>) -> Vec<String> {
    let mut path: Vec<String> = Vec::new();
    let text = input.files.get(PATH).map_or_default(String::as_str);
    let package_dirs = own(text, input.ident, Some(input.directory));
    let dependency_dirs = input
        .dependencies
        .iter()
        .flat_map(|(ident, text)| own(text, ident, None));
    for directory in package_dirs.into_iter().chain(dependency_dirs) {
        if !path.contains(&directory) {
            path.push(directory);
        }
    }
    path
}

/// Returns the entries of a `PATH` metafile that are inside the package. Old packages also list other directories.
fn own(text: &str, ident: &Ident, directory: Option<&Path>) -> Vec<String> {
    let install_path = Path::new("/").join(PACKAGES).join(ident.to_string());
    let is_own = |entry: &String| {
        Path::new(entry).starts_with(&install_path)
            || directory.is_some_and(|directory| Path::new(entry).starts_with(directory))
    };
    split(text).into_iter().filter(is_own).collect()
}

fn split(text: &str) -> Vec<String> {
    text.trim()
        .split(':')
        .filter(|entry| !entry.is_empty())
        .map(str::to_owned)
        .collect()
}

fn rooted(entries: &[String], root: &Path) -> String {
    let rooted = |entry: &String| {
        let path = Path::new(entry);
        match path.strip_prefix("/") {
            Ok(relative) if !path.starts_with(root) => root.join(relative).display().to_string(),
            _ => entry.clone(),
        }
    };
    entries.iter().map(rooted).collect::<Vec<_>>().join(":")
}

fn variables(
    files: &Metafiles,
    file: &'static str,
    problems: &mut Vec<Problem>,
) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    let text = files.get(file).map_or_default(String::as_str);
    for (index, line) in text.lines().enumerate() {
        match line.split_once('=') {
            Some((name, value)) if !name.is_empty() && !line.contains('\0') => {
                variables.insert(name.to_owned(), value.to_owned());
            }
            None if line.trim().is_empty() => {}
            // The message omits the line, which can contain a secret.
            _ => problems.push(Problem {
                file,
                line: Some(index + 1),
                reason: "invalid entry: expected NAME=VALUE".to_owned(),
            }),
        }
    }
    variables
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEB: &str = "acme/web/1.2.3/20240101000000";
    const GLIBC: &str = "core/glibc/2.35/20230101000000";

    fn ident(text: &str) -> Ident {
        Ident::parse(text).unwrap()
    }

    fn variables_of(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(name, value)| ((*name).into(), (*value).into()))
            .collect()
    }

    struct Fixture {
        files: Metafiles,
        root: &'static str,
        dependencies: Vec<(Ident, String)>,
        interpreter: Option<(Ident, String)>,
    }

    fn fixture(files: &[(&'static str, &str)]) -> Fixture {
        Fixture {
            files: files
                .iter()
                .map(|(name, text)| (*name, (*text).to_owned()))
                .collect(),
            root: "/",
            dependencies: Vec::new(),
            interpreter: None,
        }
    }

    impl Fixture {
        fn compose(&self) -> (BTreeMap<String, String>, Vec<Problem>) {
            compose(&Input {
                files: &self.files,
                ident: &ident(WEB),
                directory: &Path::new(self.root).join(PACKAGES).join(WEB),
                root: Path::new(self.root),
                dependencies: &self.dependencies,
                interpreter: self.interpreter.as_ref(),
            })
        }
    }

    #[test]
    fn runtime_path_replaces_runtime_environment_path() {
        let (environment, problems) = fixture(&[
            (
                "RUNTIME_ENVIRONMENT",
                "PATH=/old\nJAVA_HOME=/hab/pkgs/core/jre\nOPTS=-Da=b\n",
            ),
            ("RUNTIME_PATH", "/hab/pkgs/a/bin:/hab/pkgs/b/bin\n"),
        ])
        .compose();
        assert_eq!(problems, []);
        assert_eq!(environment["PATH"], "/hab/pkgs/a/bin:/hab/pkgs/b/bin");
        assert_eq!(environment["JAVA_HOME"], "/hab/pkgs/core/jre");
        assert_eq!(
            environment["OPTS"], "-Da=b",
            "only the first = is a separator"
        );
    }

    #[test]
    fn legacy_path_lists_package_then_dependencies_without_duplicates() {
        let own = format!("/hab/pkgs/{WEB}/bin");
        let mut fixture = fixture(&[("PATH", &format!("{own}:/hab/pkgs/{GLIBC}/bin:{own}"))]);
        fixture.dependencies = vec![
            (ident(GLIBC), format!("/hab/pkgs/{GLIBC}/bin:/elsewhere")),
            (ident(GLIBC), format!("/hab/pkgs/{GLIBC}/bin")),
        ];
        assert_eq!(
            fixture.compose().0["PATH"],
            format!("{own}:/hab/pkgs/{GLIBC}/bin")
        );
    }

    #[test]
    fn interpreter_path_follows_package_path() {
        let busybox = "core/busybox-static/1.36/20240101000000";
        let mut fixture = fixture(&[("RUNTIME_PATH", "/hab/pkgs/a/bin")]);
        fixture.interpreter = Some((ident(busybox), format!("/hab/pkgs/{busybox}/bin")));
        assert_eq!(
            fixture.compose().0["PATH"],
            format!("/hab/pkgs/a/bin:/hab/pkgs/{busybox}/bin")
        );
    }

    #[test]
    fn paths_use_package_root() {
        let directory = Path::new("/tmp/image/hab/pkgs").join(WEB);
        assert_eq!(root(&directory, &ident(WEB)), Path::new("/tmp/image"));
        assert_eq!(
            root(&Path::new("/hab/pkgs").join(WEB), &ident(WEB)),
            Path::new("/")
        );
        assert_eq!(root(Path::new("/srv/web"), &ident(WEB)), Path::new("/"));
        let mut fixture = fixture(&[
            ("RUNTIME_PATH", "/hab/pkgs/a/bin:/tmp/image/hab/pkgs/b/bin"),
            ("RUNTIME_ENVIRONMENT", "CERTS=/hab/x\nHOME_OF=/hab/y\n"),
            ("RUNTIME_ENVIRONMENT_PATHS", "CERTS=/hab/x\n"),
        ]);
        fixture.root = "/tmp/image";
        let environment = fixture.compose().0;
        assert_eq!(
            environment["PATH"],
            "/tmp/image/hab/pkgs/a/bin:/tmp/image/hab/pkgs/b/bin"
        );
        assert_eq!(environment["CERTS"], "/tmp/image/hab/x");
        assert_eq!(environment["HOME_OF"], "/hab/y");
    }

    #[test]
    fn supervisor_path_is_appended_and_certificate_file_wins() {
        let package = variables_of(&[("PATH", "/p"), ("SSL_CERT_FILE", "/package"), ("X", "1")]);
        let mut environment = package.clone();
        inherit(
            &mut environment,
            &variables_of(&[("PATH", "/usr/bin"), ("SSL_CERT_FILE", "/mine"), ("X", "2")]),
        );
        assert_eq!(
            environment,
            variables_of(&[("PATH", "/p:/usr/bin"), ("X", "1")])
        );
        let mut environment = package.clone();
        inherit(&mut environment, &BTreeMap::new());
        assert_eq!(environment, package);
        let mut environment = BTreeMap::new();
        inherit(&mut environment, &variables_of(&[("PATH", "/usr/bin")]));
        assert_eq!(environment["PATH"], "/usr/bin");
    }

    #[test]
    fn plan_environment_is_used_unchanged() {
        let files = [
            ("RUNTIME_ENVIRONMENT", "A=/hab/x\nPATH=/old\n"),
            ("RUNTIME_ENVIRONMENT_PATHS", "B=/hab/y\n"),
        ];
        let (environment, problems) = of_plan(&fixture(&files).files);
        assert_eq!(problems, []);
        assert_eq!(
            environment,
            variables_of(&[("A", "/hab/x"), ("B", "/hab/y")])
        );
        let (environment, _) = of_plan(&fixture(&[("RUNTIME_PATH", "/p/bin:/q\n")]).files);
        assert_eq!(environment, variables_of(&[("PATH", "/p/bin:/q")]));
    }

    #[test]
    fn invalid_line_is_reported_without_content() {
        let (environment, problems) =
            fixture(&[("RUNTIME_ENVIRONMENT", "A=1\n\nsecret\n=x\n")]).compose();
        assert_eq!(environment["A"], "1");
        let lines: Vec<_> = problems.iter().map(|problem| problem.line).collect();
        assert_eq!(lines, [Some(3), Some(4)]);
        assert!(!format!("{problems:?}").contains("secret"));
    }
}
