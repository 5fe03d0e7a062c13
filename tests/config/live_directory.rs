//! Tests live directories, whose files come from one ConfigMap that the Pod names through a volume.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::support::kubesup::{Builder, Kubesup, http_get};
use crate::support::network::programs;
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::wait_until;

/// Prints the names and contents of its files at each start and reload, and exits if a file contains `crash`.
const PROGRAM: &str = "load() { cd $DIR; loaded=$(find -L . ! -type d ! -name '..*' | sort | xargs -r grep -H '' 2>&1)
  echo \"[$(echo $loaded)]\"; case $loaded in *crash*) exit 1; esac; }
trap load HUP; load; while :; do sleep 0.1; done";

/// A Pod in local mode, and the directory `conf.d` of its program.
struct Pod {
    manifests: TestDir,
    dir: TestDir,
}

impl Pod {
    fn new(mut annotations: Value, data: &Value) -> Pod {
        annotations["kubesup.dev/files"] = json!("volume/conf=*");
        annotations["kubesup.dev/reconfigure"] = json!("signal:HUP");
        let object = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "demo", "annotations": annotations},
            "spec": {
                "containers": [{"name": "demo"}],
                "volumes": [{"name": "conf", "configMap": {"name": "prod-conf"}}],
            },
        });
        let (manifests, dir) = (TestDir::new(), TestDir::new());
        manifests.write("pod.yaml", &object.to_string());
        let pod = Pod { manifests, dir };
        pod.edit(data);
        pod
    }

    fn edit(&self, data: &Value) {
        let metadata = json!({"name": "prod-conf"});
        let object =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
        self.manifests.write("config-map.yaml", &object.to_string());
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("conf.d").join(name)
    }

    /// Prepares a supervisor that links `file` to `conf.d`.
    fn kubesup(&self, file: &str) -> Builder {
        let dir = format!("{}/conf.d", self.dir.path().display());
        Kubesup::builder()
            .manifests(self.manifests.path())
            .flag("--link", &format!("{file}={dir}"))
            .env("DIR", &dir)
            .command(&["sh", "-c", PROGRAM])
    }
}

/// Waits until the program's last start or reload has loaded these files.
#[track_caller]
fn wait_loaded(kubesup: &Kubesup, files: &str) {
    wait_until(
        files,
        || (kubesup.output(), kubesup.log()),
        |(output, _)| output.ends_with(&format!("[{files}]\n")),
    );
}

#[test]
fn adding_and_removing_files_reloads_program() {
    let pod = Pod::new(json!({}), &json!({"d..a": "1", "other": "1"}));
    let kubesup = pod.kubesup("files/d/").start();
    wait_loaded(&kubesup, "./a:1");
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    for (data, loaded) in [
        (json!({"d..a": "2", "d..sub..b": "1"}), "./a:2 ./sub/b:1"),
        (json!({"d..sub": "1"}), "./sub:1"),
        (json!({}), ""),
        (json!({"d..c": "1"}), "./c:1"),
    ] {
        pod.edit(&data);
        wait_loaded(&kubesup, loaded);
    }
    assert_eq!(kubesup.main_pid(), pid);
    let (_, history) = kubesup.get("/v1/history");
    assert!(history.contains("files/d/sub/b"), "{history}");
}

#[test]
fn rejected_edit_restores_links() {
    let check = "sh -c 'test -e $DIR/a && ! grep -Rs typo $DIR'";
    let pod = Pod::new(json!({"kubesup.dev/check": check}), &json!({"a": "1"}));
    let kubesup = pod.kubesup("files/").start();
    kubesup.wait_ready();
    pod.edit(&json!({"a": "1", "added": "typo"}));
    kubesup.wait_readyz("added:typo");
    pod.edit(&json!({"b": "1"}));
    let is_rejected = |text: &String| text.contains("check command") && !text.contains("typo");
    wait_until("the removal is rejected", || kubesup.readyz(), is_rejected);
    kubesup.run_subcommand(&["restart"]);
    kubesup.wait_printed("[./a:1]\n[./a:1]\n");
}

#[test]
fn rollback_restores_links() {
    let pod = Pod::new(json!({}), &json!({"sub..a": "1"}));
    let kubesup = pod.kubesup("files/").start();
    kubesup.wait_ready();
    pod.edit(&json!({"b": "crash"}));
    kubesup.wait_printed("[./sub/a:1]\n[./b:crash]\n[./sub/a:1]\n");
}

#[test]
fn next_container_removes_obsolete_links() {
    let pod = Pod::new(json!({}), &json!({"a": "1", "sub..old": "1"}));
    let kubesup = pod.kubesup("files/").start();
    wait_loaded(&kubesup, "./a:1 ./sub/old:1");
    let root = kubesup.into_root();
    pod.edit(&json!({"a": "2"}));
    pod.dir.write("conf.d/mounted", "theirs");
    let kubesup = pod.kubesup("files/").root(root).start();
    kubesup.wait_printed("[./a:2 ./mounted:theirs]\n");
    assert!(!pod.path("sub").exists());
}

#[test]
fn edit_repairs_replaced_link() {
    let pod = Pod::new(json!({}), &json!({"a": "1", "b": "1"}));
    let kubesup = pod.kubesup("files/").start();
    kubesup.wait_ready();
    wait_loaded(&kubesup, "./a:1 ./b:1");
    fs::remove_file(pod.path("a")).expect("a link");
    pod.dir.write("conf.d/a", "theirs");
    pod.edit(&json!({"a": "1", "b": "2"}));
    wait_loaded(&kubesup, "./a:1 ./b:2");
}

#[test]
fn link_to_directory_hides_files_of_image() {
    let pod = Pod::new(json!({}), &json!({"d..a": "1"}));
    pod.dir.write("conf.d/default.conf", "image");
    let kubesup = pod
        .kubesup("files/d")
        .flag("--link-replace", "true")
        .start();
    kubesup.wait_printed("[./a:1]\n");
    kubesup.wait_ready();
    pod.edit(&json!({"d..b": "1"}));
    wait_loaded(&kubesup, "./b:1");
}

#[test]
fn edit_of_thousand_files_arrives_whole() {
    let files = |prefix: &str| -> Value {
        let files = (0..1000).map(|number| (format!("{prefix}..{number}"), "1"));
        json!(files.collect::<BTreeMap<_, _>>())
    };
    let pod = Pod::new(json!({}), &files("old"));
    let kubesup = pod.kubesup("files/").start();
    kubesup.wait_ready();
    let lines = |count| {
        let is_complete = |it: &String| it.matches("]\n").count() == count;
        wait_until(
            "the program loads its files",
            || kubesup.output(),
            is_complete,
        )
    };
    lines(1);
    pod.edit(&files("new"));
    let output = lines(2);
    let counts = ["./old/", "./new/"].map(|it| output.matches(it).count());
    assert_eq!(counts, [1000, 1000]);
}

#[test]
#[ignore = "needs root: run make test-system"]
fn edit_that_cannot_be_linked_does_not_block_next_edit() {
    const MOUNT: &str = "mount -t tmpfs none $DIR/nested && exec \"$@\"";
    let pod = Pod::new(json!({}), &json!({"a": "1"}));
    fs::create_dir_all(pod.path("nested")).expect("a directory");
    let under = ["unshare", "--mount", "sh", "-c", MOUNT, "sh"];
    let kubesup = pod.kubesup("files/").under(&under).start();
    kubesup.wait_ready();
    pod.edit(&json!({"b": "1", "nested..c": "1"}));
    kubesup.wait_readyz("the path is a mount point");
    pod.edit(&json!({"a": "2"}));
    kubesup.wait_printed("[./a:1]\n[./a:2]\n");
}

/// Mounts a volume as the kubelet does, for kubesup at `conf.d` and read-only for the program at `mounted`. Then runs
/// kubesup as `$AS`, which may be unable to reach the binary's directory.
const CONTAINER: &str = r#"mount -t tmpfs -o mode=1777 none $DIR && mount -o bind,ro $DIR $DIR/../mounted &&
exec 9<"$1" && shift && exec setpriv --reuid $AS --regid $AS --clear-groups /proc/self/fd/9 "$@""#;

/// Runs nginx as this user through an added file, a typo and the removal of the last file. Returns the volume's mode.
fn serve_with_nginx(user: u32) -> u32 {
    let site = |path: &str| format!("location = /{path} {{ return 200; }}");
    let (port, work) = (Port::reserve(), TestDir::in_tmp());
    let (address, top) = (port.address(), work.path().display());
    let nginx = format!("{top}/nginx -e stderr -p {top} -c nginx.conf");
    let annotations = json!({"kubesup.dev/check": format!("{nginx} -t")});
    let pod = Pod::new(annotations, &json!({"d..a.conf": site("a")}));
    let (mounted, root) = (
        pod.dir.path().join("mounted"),
        tempfile::tempdir().expect("a root"),
    );
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary
        .map(|name| format!("{name}_temp_path {name};"))
        .concat();
    let server = format!(
        "listen {address}; location / {{ return 404; }} include {}/*.conf;",
        mounted.display()
    );
    work.write(
        "nginx.conf",
        &format!("daemon off; pid pid; events {{}} http {{ access_log off; {temporary} server {{ {server} }} }}"),
    );
    fs::copy(programs().join("nginx"), work.path().join("nginx")).expect("nginx");
    for path in [&mounted, &pod.path("")] {
        fs::create_dir(path).expect("a directory");
    }
    for path in [
        work.path(),
        root.path(),
        pod.dir.path(),
        pod.manifests.path(),
    ] {
        chown(path, Some(user), None).expect("an owner");
    }
    let kubesup = (pod.kubesup("files/d/").root(root))
        .under(&["unshare", "--mount", "sh", "-c", CONTAINER, "sh"])
        .env("AS", &user.to_string())
        .command(&nginx.split(' ').collect::<Vec<_>>())
        .start();
    let wait_status = |expected: [u16; 2]| {
        let status = || ["/a", "/b"].map(|path| http_get(&address, path).map_or(0, |it| it.0));
        wait_until(
            "nginx serves the sites",
            || (status(), kubesup.log()),
            |it| it.0 == expected,
        );
    };
    wait_status([200, 404]);
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    pod.edit(&json!({"d..a.conf": site("a"), "d..b.conf": site("b")}));
    wait_status([200, 200]);
    pod.edit(&json!({"d..b.conf": site("b"), "d..c.conf": "typo;"}));
    kubesup.wait_readyz("mounted/c.conf:1");
    wait_status([200, 200]);
    pod.edit(&json!({}));
    wait_status([404, 404]);
    assert_eq!(kubesup.main_pid(), pid);
    let volume = format!("/proc/{}/root{}", kubesup.pid(), pod.path("").display());
    fs::metadata(volume).expect("the volume").mode() & 0o7777
}

#[test]
#[ignore = "needs root and Debian programs: run make test-system"]
fn nginx_serves_live_directory_as_root() {
    assert_eq!(serve_with_nginx(0), 0o1755);
}

#[test]
#[ignore = "needs root and Debian programs: run make test-system"]
fn nginx_serves_live_directory_without_root() {
    assert_eq!(serve_with_nginx(65534), 0o1777);
}
