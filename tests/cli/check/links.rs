//! Tests the findings about links, and about the ConfigMaps that `files` names through a volume.

use super::check;
use crate::support::kubesup::command;
use crate::support::package::TestDir;

/// The parts of a Pod whose ConfigMap `prod-conf` is in the volume `conf`.
#[derive(Clone, Copy)]
struct Pod<'a> {
    files: &'a str,
    link: &'a str,
    /// More annotations.
    settings: &'a str,
    /// More fields of the container.
    container: &'a str,
    /// More fields of the volume's source.
    volume: &'a str,
    data: &'a str,
}

const POD: Pod<'static> = Pod {
    files: "volume/conf=d",
    link: "files/d/=/etc/d",
    settings: "",
    container: "",
    volume: "",
    data: "a.conf: a, b.conf: b",
};

impl Pod<'_> {
    fn manifests(self) -> String {
        let Pod {
            files,
            link,
            settings,
            container,
            volume,
            data,
        } = self;
        format!(
            "apiVersion: v1
kind: Pod
metadata:
  name: web
  annotations: {{kubesup.dev/files: '{files}', kubesup.dev/link: '{link}', {settings}}}
spec:
  containers:
    - {{name: main, image: demo, command: [kubesup, run, --, demo], {container}}}
  volumes:
    - {{name: conf, configMap: {{name: prod-conf, {volume}}}}}
    - {{name: scripts, configMap: {{name: prod-conf, items: [{{key: b.conf, path: b}}]}}}}
    - {{name: live, emptyDir: {{}}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {{name: prod-conf}}
data: {{{data}}}
"
        )
    }

    /// Returns the errors and warnings, each as `RULE: MESSAGE; SUGGESTION`.
    fn findings(self) -> Vec<String> {
        let outcome = check(&self.manifests(), &["-q", "--format", "json"]);
        let report: serde_json::Value = serde_json::from_str(&outcome.stdout).expect("JSON");
        let findings = report["findings"].as_array().expect("findings").iter();
        findings
            .map(|it| format!("{}: {}; {}", it["rule"], it["message"], it["suggestion"][0]))
            .map(|text| text.replace('"', ""))
            .collect()
    }

    /// Asserts that there is one finding, with this rule and text.
    #[track_caller]
    fn assert_finding(self, rule: &str, text: &str) {
        let findings = self.findings();
        let is_expected = |it: &String| it.starts_with(rule) && it.contains(text);
        assert!(
            matches!(&findings[..], [it] if is_expected(it)),
            "{findings:#?}"
        );
    }

    #[track_caller]
    fn assert_valid(self) {
        assert_eq!(self.findings(), [""; 0], "{}", self.manifests());
    }
}

#[test]
fn volume_must_have_config_map() {
    POD.assert_valid();
    Pod { data: "", ..POD }.assert_valid();
    for (files, text) in [
        ("volume/cnf", "no volume cnf; did you mean conf?"),
        ("volume/live", "live is not a configMap volume"),
    ] {
        Pod { files, ..POD }.assert_finding("setting", text);
    }
}

#[test]
fn rbac_and_render_use_config_map_of_volume() {
    let (dir, out) = (TestDir::new(), TestDir::new());
    let pod = Pod {
        files: "volume/conf=*",
        data: "d..a.conf: served",
        ..POD
    };
    dir.write("all.yaml", &pod.manifests());
    let [dir, to] = [&dir, &out].map(|it| it.path().display().to_string());
    let role = command(&["rbac", "--force", "-f", &dir], &[]);
    assert!(role.stdout.contains("prod-conf"), "{role:?}");
    let package = TestDir::new();
    package.write("config/copy", "{{kube.files.[d/a.conf]}}");
    let package = package.path().display().to_string();
    let arguments = ["render", "-f", &dir, "--package", &package, "-r", &to];
    let rendered = command(&[&arguments[..], &["--", "demo"]].concat(), &[]);
    let file = std::fs::read_to_string(out.path().join("config/copy"));
    assert_eq!(file.ok().as_deref(), Some("served"), "{rendered:?}");
}

#[test]
fn key_must_encode_valid_path() {
    for (data, text) in [
        (
            "e: a, e..b: b",
            "e/b needs the directory e, which is also a file",
        ),
        ("e....b: b", "`..` in the key stands for a slash"),
    ] {
        let files = "prod-conf=*";
        Pod { files, data, ..POD }.assert_finding("configuration", text);
    }
}

#[test]
fn directory_link_needs_writable_path() {
    const READ_ONLY: &str = "securityContext: {readOnlyRootFilesystem: true}";
    for link in ["files/d/=/etc/d", "files/d=/etc/d"] {
        for (container, rule, text) in [
            (READ_ONLY, "unwritable-link", "mount an emptyDir at /etc/d"),
            (
                "securityContext: {runAsUser: 101}",
                "link-without-volume",
                "mount an emptyDir at /etc/d",
            ),
            (
                "volumeMounts: [{name: live, mountPath: /etc, readOnly: true}]",
                "unwritable-link",
                "the volume live at /etc is read-only",
            ),
        ] {
            Pod {
                link,
                container,
                ..POD
            }
            .assert_finding(rule, text);
        }
        let container = &format!("{READ_ONLY}, volumeMounts: [{{name: live, mountPath: /etc/d/}}]");
        Pod {
            link,
            container,
            ..POD
        }
        .assert_valid();
    }
}

#[test]
fn single_link_cannot_replace_mount() {
    let pod = Pod {
        link: "files/d/a.conf=/etc/a",
        data: "a.conf: a",
        container: "volumeMounts: [{name: live, mountPath: /etc/a, subPath: a}]",
        ..POD
    };
    pod.assert_finding("unwritable-link", "remove that entry from volumeMounts");
}

#[test]
fn file_needs_link_of_its_siblings() {
    let pod = Pod {
        link: "files/d/a.conf=/etc/d/a.conf",
        ..POD
    };
    pod.assert_finding("unlinked-file", "omits files/d/b.conf");
    pod.assert_finding("unlinked-file", "instead of its files: files/d/=/etc/d");
    let volume = "items: [{key: a.conf, path: a}, {key: b.conf, path: b}]";
    Pod { volume, ..pod }.assert_finding("unlinked-file", "omits files/d/b.conf");

    let volume = "items: [{key: a.conf, path: a}]";
    Pod { volume, ..pod }.assert_valid();
    let settings = "kubesup.dev/check: sh /kubesup/svc/web/files/d/b.conf";
    Pod { settings, ..pod }.assert_valid();
    let container = "args: [--extra=/kubesup/svc/web/files/d/b.conf]";
    Pod { container, ..pod }.assert_valid();
    let data = "a.conf: 'include /kubesup/svc/web/files/d/*.inc;', b.inc: b";
    Pod { data, ..pod }.assert_valid();
    let (files, data) = ("volume/conf=*", "d..a.conf: a, other..b.conf: b");
    Pod { files, data, ..pod }.assert_valid();
}

#[test]
fn mount_counts_only_for_keys_of_volume_entry() {
    let pod = Pod {
        container: "volumeMounts: [{name: scripts, mountPath: /scripts}], args: [/scripts/b]",
        ..POD
    };
    pod.assert_finding(
        "also-mounted",
        "use /kubesup/svc/web/files/d instead of /scripts",
    );
    let volume = "items: [{key: a.conf, path: a}]";
    Pod { volume, ..pod }.assert_valid();

    // A link to the files of another entry does not show that the program ignores the mount.
    let pod = Pod {
        container: "volumeMounts: [{name: conf, mountPath: /etc/conf}]",
        ..POD
    };
    pod.assert_valid();
    let link = "files/other/=/etc/other";
    Pod { link, ..pod }.assert_finding("also-mounted", "also mounted at /etc/conf");
}
