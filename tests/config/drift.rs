//! Tests that an edit repairs the files and the links that another process has changed.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::support::files_pod::FilesPod;
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::wait_until;

/// Records the file that a start or a reload reads through the link.
const LOAD: &str = "cat $DIR/app >>$DIR/loaded";

fn pod() -> FilesPod {
    let reload = format!("exec:sh -c '{LOAD}'");
    FilesPod::new("one\n", json!({"kubesup.dev/reconfigure": reload}))
}

fn start(pod: &FilesPod, kubesup: Builder, loaded: &str) -> Kubesup {
    let program = format!("{LOAD}; exec sleep 1000");
    let kubesup = kubesup.command(&["sh", "-c", &program]).start();
    wait_loaded(pod, loaded);
    kubesup
}

#[track_caller]
fn wait_loaded(pod: &FilesPod, text: &str) {
    let read = || fs::read_to_string(pod.dir.path().join("loaded")).unwrap_or_default();
    wait_until(text, read, |it| it == text);
}

fn replace_with_directory(path: &Path) {
    fs::remove_file(path).expect("a link");
    fs::create_dir(path).expect("a directory");
    fs::write(path.join("data"), "precious").expect("a file");
}

fn read(path: PathBuf) -> String {
    fs::read_to_string(path).expect("a file")
}

#[test]
fn edit_moves_directory_in_place_of_link_aside() {
    let pod = pod();
    let kubesup = start(&pod, pod.kubesup(), "one\n");
    let pid = kubesup.main_pid();
    replace_with_directory(&pod.dir.path().join("app"));
    pod.edit("two\n");
    wait_loaded(&pod, "one\ntwo\n");
    assert_eq!(read(pod.dir.path().join("..app.saved-1/data")), "precious");

    fs::remove_file(pod.dir.path().join("app")).expect("a link");
    pod.dir.write("app", "saved by the program");
    pod.edit("three\n");
    wait_loaded(&pod, "one\ntwo\nthree\n");
    assert_eq!(
        read(pod.dir.path().join("..app.saved-2")),
        "saved by the program"
    );
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn edit_moves_directory_in_place_of_service_file_aside() {
    let pod = pod();
    let kubesup = start(&pod, pod.kubesup(), "one\n");
    replace_with_directory(&kubesup.file("files/app"));
    pod.edit("two\n");
    wait_loaded(&pod, "one\ntwo\n");
    assert_eq!(kubesup.read("files/..app.saved-1/data"), "precious");
}

#[test]
fn next_container_moves_directory_in_place_of_link_aside() {
    let pod = pod();
    let mut first = start(&pod, pod.kubesup(), "one\n");
    first.kill_all();
    replace_with_directory(&pod.dir.path().join("app"));
    let _second = start(&pod, pod.kubesup().root(first.into_root()), "one\none\n");
    assert_eq!(read(pod.dir.path().join("..app.saved-1/data")), "precious");
}
