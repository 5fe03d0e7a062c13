//! Tests `kubesup init` without a cluster. `tests/node/readme/project.sh` deploys its project.
#![expect(clippy::disallowed_methods, reason = "bash is a child of the test")]

use std::fs;
use std::process::Command;

use crate::support::kubectl::kubectl_program;
use crate::support::kubesup::binary;
use crate::support::package::TestDir;

/// Runs a script in the directory, and returns its exit status with both output streams.
fn bash(dir: &TestDir, script: &str) -> (i32, String) {
    let output = Command::new("bash")
        .args([
            "-ec",
            &format!("exec 2>&1; kubesup() {{ \"$0\" \"$@\"; }}; {script}"),
        ])
        .arg(binary())
        .current_dir(dir.path())
        .env_remove("XDG_RUNTIME_DIR")
        .output()
        .expect("bash");
    (
        output.status.code().expect("a status"),
        String::from_utf8_lossy(&output.stdout).into_owned(),
    )
}

/// Runs a script that needs kubectl and must succeed.
fn succeeds(dir: &TestDir, script: &str) -> String {
    let tools = kubectl_program().parent().expect("a directory").display();
    let (code, output) = bash(dir, &format!("PATH={tools}:$PATH; {script}"));
    assert_eq!(code, 0, "{script}: {output}");
    output
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn project_passes_check_and_has_output_of_rbac() {
    let longest = "a".repeat(63);
    for (name, ports) in [
        ("web", "80 --port 80/udp --port 80"),
        ("on", "53/UDP"),
        ("kubesup", "1"),
        (&longest, "8080"),
    ] {
        let output = succeeds(&TestDir::new(), &format!(
            "mkdir {name}; cd {name}; kubesup init . --image app --port {ports} -- app
             kubesup check --strict -k .
             cp rbac.yaml first; kubesup rbac -k . | cmp - first; kubesup rbac -k . >rbac.yaml; cmp rbac.yaml first
             sed -i 's/# - hooks/- hooks/' kustomization.yaml; sed -i 's/# kubesup.dev/kubesup.dev/' deployment.yaml
             kubesup check --strict -k ."
        ));
        assert!(
            !output.contains("warning:") && !output.contains("note"),
            "{output}"
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn local_run_gets_unchanged_files_and_arguments() {
    let dir = TestDir::new();
    let text = "  {{ $labels.x }} \\{{a}} {{{{raw}}}} \r\n\t{{~#if é}}  \n\n";
    dir.write("etc/app.conf", text);
    let run = "kubesup run -k web --once --listen-http none";
    succeeds(
        &dir,
        &format!(
            r#"kubesup init web --image app --port 1 --template etc/app.conf -- \
             sh -c 'cp "${{0#*=}}" copy; printf "%s|" "$@" >words' --file=./etc/app.conf no 010 '' '$$' 'a: b' - 2026-01-01
           {run}"#
        ),
    );
    let read = |name| fs::read_to_string(dir.path().join(name)).expect(name);
    assert_eq!(read("copy"), text);
    assert_eq!(read("words"), "no|010||$$|a: b|-|2026-01-01|");

    dir.write("web/config/app.conf", "{{cfg.a}} {{cfg.b}}");
    dir.write("web/default.toml", "a = 1\nb = 1")
        .write("web/values.toml", "b = 2");
    succeeds(
        &dir,
        "sed -i 's/# kubesup.dev.check: PROGRAM --test/kubesup.dev\\/check: cp -t ./' web/deployment.yaml",
    );
    succeeds(&dir, run);
    assert_eq!(read("app.conf"), "1 2", "the check finds the local file");
    assert_eq!(read("copy"), "1 2");
}

#[test]
fn program_keeps_name_of_template() {
    let script = "touch app; kubesup init web --image a --port 1 --template app -- app app; cat web/deployment.yaml";
    let (_, output) = bash(&TestDir::new(), script);
    let arguments = "- app\n            - /kubesup/svc/web/config/app\n";
    assert!(output.contains(arguments), "{output}");
}

#[test]
fn warns_if_command_does_not_name_template() {
    let script = "touch a.conf; kubesup init web --image app --port 1 --template a.conf -- app -c /etc/a.conf";
    let (code, output) = bash(&TestDir::new(), script);
    assert_eq!(code, 0, "{output}");
    assert!(
        output.contains("may not read a.conf") && output.contains("/kubesup/svc/web/config/a.conf"),
        "{output}"
    );
}

#[test]
fn invalid_input_names_fix_and_writes_nothing() {
    let dir = TestDir::new();
    for path in ["a.conf", "b/a.conf", "a b", "old/hooks/reconfigure"] {
        dir.write(path, "mine");
    }
    dir.write("large", &"<".repeat(50_000));
    fs::write(dir.path().join("binary"), [0xff]).expect("a file");
    let files = || bash(&dir, "find . | sort; cat old/hooks/reconfigure");
    let before = files();
    for (arguments, status, fix) in [
        ("My_App", 64, "such as my-app"),
        ("1st", 64, "starting with a letter"),
        ("kubernetes", 64, "its own object"),
        ("web --image app --port 1 -- ''", 64, "name the program"),
        ("web --port 0", 64, "from 1 to 65535"),
        ("web --port 53/sctp", 64, "tcp or udp"),
        ("web --port 9631", 64, "another port"),
        ("web --kubesup-image ''", 64, "an image reference"),
        ("web --template missing", 64, "a readable file"),
        ("web --template b", 64, "a readable file"),
        ("web --template 'a b'", 64, "rename the file"),
        (
            "web --template a.conf --template b/a.conf",
            64,
            "rename one",
        ),
        ("web --template binary", 64, "kubesup.dev/files"),
        ("web --template large", 64, "in the image"),
        ("web --template /dev/zero", 64, "in the image"),
        ("old", 1, "old/hooks/reconfigure: File exists"),
        ("a.conf/web", 1, "choose a new directory"),
    ] {
        let (code, output) = bash(
            &dir,
            &format!("kubesup init {arguments} --image app --port 1 -- app"),
        );
        assert!(
            code == status && output.contains(fix),
            "{arguments}: {code}: {output}"
        );
        assert_eq!(files(), before, "{arguments}");
    }
}
