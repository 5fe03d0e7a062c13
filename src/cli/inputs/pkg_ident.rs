//! Finds an installed package by identifier or path, as `hab sup run` does.

use std::cmp::Ordering;
use std::path::{Path, PathBuf};

use kubesup_settings::private;

/// Habitat's installation root.
const HABITAT: &str = "/hab";

/// Resolves `ORIGIN/NAME[/VERSION[/RELEASE]]` or a path to a package directory.
///
/// An identifier selects the latest matching release in `<root>/pkgs` or `/hab/pkgs`.
pub(super) fn locate(package: &str, root: Option<&Path>) -> Result<PathBuf, String> {
    let path = Path::new(package);
    if path
        .extension()
        .is_some_and(|extension| extension.eq_ignore_ascii_case("hart"))
    {
        let reason = "kubesup does not install packages; run hab pkg install in the image build and pass the package identifier";
        return Err(reason.to_owned());
    }
    if package.starts_with(['/', '.']) {
        return if path.is_dir() {
            Ok(path.to_owned())
        } else {
            Err("no such directory".to_owned())
        };
    }
    let parts: Vec<&str> = package.split('/').collect();
    let is_part = |part: &&str| !part.is_empty() && !part.starts_with('.');
    if !(2..=4).contains(&parts.len()) || !parts.iter().all(is_part) {
        return Err(format!(
            "expected ORIGIN/NAME[/VERSION[/RELEASE]] or a path that starts with / or ./; to run a program, use \
             kubesup run -- {}",
            private::mark(package)
        ));
    }
    let mut roots: Vec<PathBuf> = root.into_iter().map(Path::to_owned).collect();
    roots.push(PathBuf::from(HABITAT));
    let found = roots
        .iter()
        .find_map(|root| latest_release(&root.join("pkgs"), &parts, "IDENT"));
    // A relative directory path can look like an identifier.
    let found = found.or_else(|| path.is_dir().then(|| path.to_owned()));
    found.ok_or_else(|| {
        let searched: Vec<String> = roots
            .iter()
            .map(|root| root.join("pkgs").display().to_string())
            .collect();
        format!(
            "not installed in {}; install the package in the image, or pass its directory with --package",
            searched.join(" or ")
        )
    })
}

/// Returns the latest matching release that has `metafile`, which skips incomplete installations.
pub(crate) fn latest_release(packages: &Path, parts: &[&str], metafile: &str) -> Option<PathBuf> {
    let mut candidates = vec![packages.to_owned()];
    for level in 0..LEVELS {
        candidates = candidates
            .into_iter()
            .flat_map(|path| match parts.get(level) {
                Some(part) => vec![path.join(part)],
                None => children(&path),
            })
            .collect();
    }
    candidates
        .into_iter()
        .filter(|path| path.join(metafile).is_file())
        .max_by(|a, b| {
            let (version_a, version_b) = (a.parent().and_then(name), b.parent().and_then(name));
            compare_versions(
                &version_a.unwrap_or_default(),
                &version_b.unwrap_or_default(),
            )
            .then_with(|| a.file_name().cmp(&b.file_name()))
        })
}

/// The number of identifier components: origin, name, version and release.
const LEVELS: usize = 4;

fn name(path: &Path) -> Option<String> {
    Some(path.file_name()?.to_string_lossy().into_owned())
}

fn children(directory: &Path) -> Vec<PathBuf> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// Compares versions by component, numerically where possible: 1.10 > 1.9.1 > 1.9 > 1.9-rc1.
fn compare_versions(a: &str, b: &str) -> Ordering {
    let parts = |version: &str| -> Vec<String> {
        version
            .split(['.', '-', '_', '+'])
            .map(str::to_owned)
            .collect()
    };
    let (a, b) = (parts(a), parts(b));
    let compared = a.iter().zip(&b).map(|(a, b)| {
        match (a.parse::<u64>(), b.parse::<u64>()) {
            (Ok(a), Ok(b)) => a.cmp(&b),
            // A pre-release component sorts before a number.
            (Ok(_), Err(_)) => Ordering::Greater,
            (Err(_), Ok(_)) => Ordering::Less,
            _ => a.cmp(b),
        }
    });
    let more = |longer: &[String], shorter: &[String]| {
        let next = longer.get(shorter.len());
        next.map(|part| part.parse::<u64>().is_ok())
    };
    compared
        .fold(Ordering::Equal, Ordering::then)
        .then_with(|| match (more(&a, &b), more(&b, &a)) {
            (Some(true), _) | (_, Some(false)) => Ordering::Greater,
            (Some(false), _) | (_, Some(true)) => Ordering::Less,
            (None, None) => Ordering::Equal,
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn installed(packages: &[&str]) -> tempfile::TempDir {
        let root = tempfile::tempdir().expect("a root");
        for package in packages {
            let directory = root.path().join("pkgs").join(package);
            std::fs::create_dir_all(&directory).expect("a directory");
            std::fs::write(directory.join("IDENT"), format!("{package}\n")).expect("a file");
        }
        root
    }

    fn found(root: &tempfile::TempDir, package: &str) -> Result<String, String> {
        let path = locate(package, Some(root.path()))?;
        let children = path.strip_prefix(root.path().join("pkgs"));
        Ok(children.unwrap_or(&path).display().to_string())
    }

    #[test]
    fn selects_latest_matching_release() {
        let root = installed(&[
            "acme/web/1.9.0/20240101000000",
            "acme/web/1.10.0/20230101000000",
            "acme/web/1.10.0/20230601000000",
            "acme/web/1.10.0-rc1/20250101000000",
            "acme/other/2.0/20250101000000",
        ]);
        let broken = root.path().join("pkgs/acme/web/3.0/20250101000000");
        std::fs::create_dir_all(broken).expect("an incomplete installation");
        for (package, expected) in [
            ("acme/web", "acme/web/1.10.0/20230601000000"),
            ("acme/web/1.9.0", "acme/web/1.9.0/20240101000000"),
            ("acme/web/1.10.0", "acme/web/1.10.0/20230601000000"),
            (
                "acme/web/1.10.0/20230101000000",
                "acme/web/1.10.0/20230101000000",
            ),
            ("acme/other", "acme/other/2.0/20250101000000"),
        ] {
            assert_eq!(found(&root, package).as_deref(), Ok(expected), "{package}");
        }
    }

    #[test]
    fn versions_compare_numerically() {
        for (older, newer) in [
            ("1.9", "1.10"),
            ("1.9", "1.9.1"),
            ("1.0.rc1", "1.0.1"),
            ("9", "10"),
            ("a", "b"),
        ] {
            assert_eq!(
                compare_versions(older, newer),
                Ordering::Less,
                "{older} {newer}"
            );
            assert_eq!(compare_versions(newer, older), Ordering::Greater);
        }
        assert_eq!(compare_versions("1.0", "1.0"), Ordering::Equal);
    }

    #[test]
    fn path_is_used_unchanged() {
        let root = installed(&["acme/web/1.0/20240101000000"]);
        let path = root.path().display().to_string();
        assert_eq!(locate(&path, None), Ok(root.path().to_owned()));
        assert!(
            locate("/no/such/place", None).is_err_and(|error| error.contains("no such directory"))
        );
    }

    #[test]
    fn errors_explain_cause_and_fix() {
        let root = installed(&[]);
        for (package, reason) in [
            ("acme/web", "not installed in"),
            (
                "./x.hart",
                "kubesup does not install packages; run hab pkg install",
            ),
            ("./x.HART", "kubesup does not install packages"),
            ("nginx", "to run a program, use kubesup run --"),
            ("a//b", "expected ORIGIN/NAME"),
            ("a/../b", "expected ORIGIN/NAME"),
            ("a/b/c/d/e", "expected ORIGIN/NAME"),
        ] {
            let error = found(&root, package).expect_err("an error");
            assert!(error.contains(reason), "{error}");
        }
    }
}
