use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;

use tempfile::TempDir;

use super::entry::MAX_FILE;
use super::*;

fn read(path: &Path) -> Result<Read, Vec<DirectoryError>> {
    Directory::local(path).read()
}

fn plan(files: &[(&str, &str)]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (path, content) in files {
        let path = directory.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    directory
}

fn errors(directory: &TempDir) -> Vec<String> {
    read(directory.path())
        .unwrap_err()
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[test]
fn reads_all_files_of_plan() {
    let plan = plan(&[
        ("default.toml", "port = 1"),
        ("hooks/run", "exec app"),
        ("hooks/health-check", "true"),
        ("config/app.conf", "a"),
        ("config/sub/dir/.hidden", "b"),
        ("plan.sh", "ignored"),
    ]);
    let Read { package, warnings } = read(plan.path()).unwrap();
    assert_eq!(warnings, []);
    assert_eq!(package.default_toml.unwrap().text, "port = 1");
    assert_eq!(
        package.hooks.keys().collect::<Vec<_>>(),
        [&Hook::Run, &Hook::HealthCheck]
    );
    assert_eq!(
        package.config.keys().collect::<Vec<_>>(),
        ["app.conf", "sub/dir/.hidden"]
    );
    let origin = &package.config["app.conf"].origin;
    assert_eq!(
        origin.to_string(),
        plan.path().join("config/app.conf").display().to_string()
    );
    assert_eq!(package.metadata.ident(), "kubesup//0.0.0/00000000000000");
}

#[test]
fn plan_file_identifies_habitat_plan() {
    for (file, expected) in [("plan.sh", true), ("plan.ps1", true), ("build.sh", false)] {
        let directory = plan(&[("default.toml", ""), (file, "")]);
        let package = read(directory.path()).unwrap().package;
        assert_eq!(package.metadata.is_habitat_plan, expected, "{file}");
    }
}

#[test]
fn reads_identifier_and_environment_of_installed_package() {
    let image = plan(&[
        (
            "hab/pkgs/acme/web/1.0/20240101000000/IDENT",
            "acme/web/1.0/20240101000000\n",
        ),
        (
            "hab/pkgs/acme/web/1.0/20240101000000/DEPS",
            "core/jre/17/20230101000000\n",
        ),
        (
            "hab/pkgs/acme/web/1.0/20240101000000/TDEPS",
            "core/glibc/2/20230101000000\ncore/jre/17/20230101000000\n",
        ),
        (
            "hab/pkgs/acme/web/1.0/20240101000000/PATH",
            "/hab/pkgs/acme/web/1.0/20240101000000/bin",
        ),
        ("hab/pkgs/acme/web/1.0/20240101000000/run", "#!/bin/sh\n"),
        (
            "hab/pkgs/core/jre/17/20230101000000/PATH",
            "/hab/pkgs/core/jre/17/20230101000000/bin\n",
        ),
        (
            "hab/pkgs/core/busybox-static/1.9/20240101000000/PATH",
            "/hab/pkgs/core/busybox-static/1.9/20240101000000/bin",
        ),
        (
            "hab/pkgs/core/busybox-static/1.36/20230101000000/PATH",
            "/hab/pkgs/core/busybox-static/1.36/20230101000000/bin",
        ),
    ]);
    let directory = image.path().join("hab/pkgs/acme/web/1.0/20240101000000");
    let Read { package, warnings } = read(&directory).unwrap();
    assert_eq!(warnings, []);
    assert_eq!(package.metadata.ident(), "acme/web/1.0/20240101000000");
    assert_eq!(package.metadata.deps.len(), 2);
    let packages = image.path().join("hab/pkgs");
    let path = [
        "acme/web/1.0/20240101000000/bin",
        "core/jre/17/20230101000000/bin",
        "core/busybox-static/1.36/20230101000000/bin",
    ]
    .map(|path| packages.join(path).display().to_string())
    .join(":");
    assert_eq!(package.metadata.env["PATH"], path);
    let command = package.command.unwrap();
    assert_eq!(command.program, "/bin/sh");
    assert_eq!(command.args, [directory.join("run")]);
    assert_eq!(installed(&directory).unwrap().name, "web");
    assert_eq!(installed(image.path()), None);
}

#[test]
fn reports_all_invalid_metafiles_with_lines() {
    let plan = plan(&[
        ("IDENT", "acme/web"),
        ("BINDS", "ok=\nwrong"),
        ("config/app.conf", ""),
    ]);
    fs::write(plan.path().join("EXPORTS"), b"a=\xff").unwrap();
    symlink("nowhere", plan.path().join("TDEPS")).unwrap();
    let errors = errors(&plan);
    for part in [
        "/IDENT: invalid package identifier \"acme/web\"",
        "/BINDS, line 2: invalid bind \"wrong\"",
        "/EXPORTS: invalid UTF-8 at byte 2",
        "/TDEPS: no such file or directory",
    ] {
        assert!(
            errors.iter().any(|error| error.contains(part)),
            "{part} is not in {errors:#?}"
        );
    }
    assert_eq!(errors.len(), 4, "{errors:#?}");
}

#[test]
fn ignores_directories_named_like_metafiles() {
    let plan = plan(&[("PATH/x", ""), ("hooks/run", "")]);
    assert_eq!(read(plan.path()).unwrap().warnings, []);
}

#[test]
fn follows_links_of_mounted_config_map() {
    let plan = plan(&[
        ("hooks/..2026_01/run", "exec app"),
        ("config/..2026_01/sub/app.conf", "a"),
    ]);
    let root = plan.path();
    for part in ["hooks", "config"] {
        symlink("..2026_01", root.join(part).join("..data")).unwrap();
    }
    symlink("..data/run", root.join("hooks/run")).unwrap();
    symlink("..data/sub", root.join("config/sub")).unwrap();
    let Read { package, warnings } = read(root).unwrap();
    assert_eq!(warnings, []);
    assert_eq!(package.hooks[&Hook::Run].text, "exec app");
    assert_eq!(package.config.keys().collect::<Vec<_>>(), ["sub/app.conf"]);
}

#[test]
fn warns_about_unknown_hooks() {
    let plan = plan(&[
        ("hooks/run.sh", ""),
        ("hooks/health_check", ""),
        ("hooks/lib/x", ""),
        ("hooks/reload", ""),
        ("hooks/.gitkeep", ""),
    ]);
    let warnings = read(plan.path()).unwrap().warnings;
    assert_eq!(warnings.len(), 4, "{warnings:#?}");
    assert!(
        warnings[0]
            .to_string()
            .ends_with("rename it to `health-check`, or remove it if that hook exists"),
        "{warnings:#?}"
    );
    assert!(
        warnings[1].to_string().contains("no hook is named `lib`"),
        "{warnings:#?}"
    );
    assert!(
        warnings[2].to_string().ends_with(
            "use `reconfigure` instead of `reload`, or a change in config/ will restart the program"
        ),
        "{warnings:#?}"
    );
    assert!(
        warnings[3].to_string().contains("rename it to `run`"),
        "{warnings:#?}"
    );
}

#[test]
fn ignores_editor_and_file_manager_files() {
    let plan = plan(&[
        ("hooks/run", "exec app"),
        ("hooks/run~", ""),
        ("hooks/#run#", ""),
        ("config/app.conf", "a"),
        ("config/app.conf~", "b"),
        ("config/sub/4913", ""),
    ]);
    for binary in ["hooks/.run.swp", "config/.DS_Store", "config/sub/._a"] {
        fs::write(plan.path().join(binary), b"\xff").unwrap();
    }
    symlink("me@host.1:2", plan.path().join("config/.#app.conf")).unwrap();
    let Read { package, warnings } = read(plan.path()).unwrap();
    assert_eq!(warnings, []);
    assert_eq!(package.config.keys().collect::<Vec<_>>(), ["app.conf"]);
}

#[test]
fn skips_binary_files_with_warning() {
    let plan = plan(&[("config/app.conf", "a"), ("config_install/a", "a")]);
    for binary in ["config/logo.png", "config_install/store.jks"] {
        fs::write(plan.path().join(binary), b"a\xff").unwrap();
    }
    let Read { package, warnings } = read(plan.path()).unwrap();
    assert_eq!(package.config.keys().collect::<Vec<_>>(), ["app.conf"]);
    assert_eq!(warnings.len(), 2, "{warnings:#?}");
    let about = "/config/logo.png: invalid UTF-8 at byte 1,";
    assert!(warnings[0].to_string().contains(about), "{warnings:#?}");
}

#[test]
fn empty_directory_warns_and_missing_directory_fails() {
    let plan = plan(&[]);
    assert!(
        read(plan.path()).unwrap().warnings[0]
            .to_string()
            .contains("check --package")
    );
    let errors = read(&plan.path().join("nowhere")).unwrap_err();
    assert!(
        matches!(errors[..], [DirectoryError::Missing { .. }]),
        "{errors:?}"
    );
    let errors = read(Path::new("/dev/null")).unwrap_err();
    assert!(
        matches!(errors[..], [DirectoryError::Kind { .. }]),
        "{errors:?}"
    );
}

#[test]
fn reports_all_errors_with_paths() {
    let plan = plan(&[
        ("hooks/run/x", ""),
        ("config/ok", ""),
        ("config/line\nend", ""),
    ]);
    let root = plan.path();
    fs::write(root.join("default.toml"), b"a\xff").unwrap();
    fs::write(root.join("config").join(OsStr::from_bytes(b"\xff")), b"").unwrap();
    symlink("nowhere", root.join("config/dangling")).unwrap();
    symlink("/dev/zero", root.join("config/zero")).unwrap();
    symlink("..", root.join("config/up")).unwrap();
    symlink(".", root.join("config/here")).unwrap();
    symlink("self", root.join("config/self")).unwrap();
    let file = fs::File::create(root.join("config/huge")).unwrap();
    file.set_len(MAX_FILE + 1).unwrap();
    let errors = errors(&plan);
    for part in [
        "/default.toml: invalid UTF-8 at byte 1",
        "/hooks/run: expected a file, found a directory",
        "config/\\xFF\": the name is not UTF-8",
        "config/line\\nend\": the path has a control character",
        "/config/dangling: no such file or directory",
        "/config/zero: expected a file, found a special file",
        "/config/up: symbolic link loop",
        "/config/here: symbolic link loop",
        "/config/self: symbolic link loop",
        "/config/huge: 16777217 bytes",
    ] {
        assert!(
            errors.iter().any(|error| error.contains(part)),
            "{part} is not in {errors:#?}"
        );
    }
    assert_eq!(errors.len(), 10, "{errors:#?}");
}

#[test]
fn rejects_file_in_place_of_hooks_directory() {
    let errors = errors(&plan(&[("hooks", "x")]));
    assert!(
        errors[0].contains("hooks: expected a directory, found a file"),
        "{errors:?}"
    );
}
