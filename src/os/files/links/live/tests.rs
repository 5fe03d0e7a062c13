//! Tests live directories.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

use kubesup_settings::OnConflict;

use super::super::tests::Fixture;
use super::*;

fn set(files: &[&str]) -> BTreeSet<String> {
    files.iter().map(|name| format!("files/{name}")).collect()
}

/// Returns the links of a new container. In `text`, `@` stands for the directory `etc`.
fn links(fixture: &Fixture, text: &str, on_conflict: OnConflict, files: &[&str]) -> Links {
    let text = text.replace('@', &fixture.path("etc").display().to_string());
    let parsed = Link::parse(&text).expect("links");
    let mut links = Links::new(parsed, on_conflict, &fixture.path("root/svc/demo"));
    links.set_files(set(files));
    links
}

fn start(fixture: &Fixture, text: &str, files: &[&str]) -> Links {
    let mut links = links(fixture, text, OnConflict::Keep, files);
    links.create_first().expect("links");
    links
}

/// Lists everything under `etc`. A link to a service file is `NAME>FILE`, and a directory ends in a slash.
fn tree(fixture: &Fixture) -> String {
    let (top, files) = (fixture.path("etc"), fixture.path("root/svc/demo/files"));
    let (mut directories, mut lines) = (vec![top.clone()], BTreeSet::new());
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).expect("a directory") {
            let path = entry.expect("an entry").path();
            let name = path.strip_prefix(&top).expect("a prefix").display();
            if let Ok(target) = path.read_link() {
                let target = target.strip_prefix(&files).unwrap_or(&target);
                lines.insert(format!("{name}>{}", target.display()));
            } else if path.is_dir() {
                lines.insert(format!("{name}/"));
                directories.push(path);
            } else {
                lines.insert(name.to_string());
            }
        }
    }
    lines.into_iter().collect::<Vec<_>>().join(" ")
}

#[test]
fn links_follow_added_and_removed_files() {
    let fixture = Fixture::new();
    let mut links = start(&fixture, "files/d/=@", &["d/a", "d.other", "dd/x"]);
    assert_eq!(tree(&fixture), "a>d/a");
    for (files, expected) in [
        (&["d/a", "d/s/t/b"][..], "a>d/a s/ s/t/ s/t/b>d/s/t/b"),
        // A file becomes a directory, and a directory becomes a file.
        (&["d/a/b", "d/s"], "a/ a/b>d/a/b s>d/s"),
        (&[], ""),
    ] {
        links.update(set(files), &[]).expect("an update");
        assert_eq!(tree(&fixture), expected);
        assert!(links.changed().is_empty() && links.create().expect("links").is_empty());
    }
}

#[test]
fn next_container_removes_only_obsolete_links() {
    let fixture = Fixture::new();
    start(&fixture, "files/=@", &["a", "old", "s/old", "t/old"]);
    fs::create_dir(fixture.path("etc/mount")).expect("a directory");
    fs::write(fixture.path("etc/t/theirs"), "").expect("a file");
    symlink("a", fixture.path("etc/alias")).expect("a link");
    symlink("a", fixture.path("etc/..kubesup-1-1.tmp")).expect("a link");
    start(&fixture, "files/=@", &["a"]);
    assert_eq!(tree(&fixture), "a>a alias>a mount/ t/ t/theirs");
}

#[test]
fn only_link_to_changed_file_is_renewed() {
    let fixture = Fixture::new();
    let mut links = start(&fixture, "files/=@", &["a", "b"]);
    let inode = |name| fixture.path(name).symlink_metadata().expect("a link").ino();
    let before = ["etc/a", "etc/b"].map(inode);
    let changed = ["files/a".to_owned()];
    links.update(set(&["a", "b"]), &changed).expect("an update");
    assert_ne!(inode("etc/a"), before[0]);
    assert_eq!(inode("etc/b"), before[1]);
}

#[test]
fn repair_saves_file_and_ignores_redirected_subdirectory() {
    let fixture = Fixture::new();
    let links = start(&fixture, "files/=@", &["a", "s/b"]);
    fs::remove_file(fixture.path("etc/a")).expect("a link");
    fs::write(fixture.path("etc/a"), "theirs").expect("a file");
    fs::remove_dir_all(fixture.path("etc/s")).expect("a directory");
    fs::create_dir(fixture.path("private")).expect("a directory");
    symlink("../private", fixture.path("etc/s")).expect("a link");
    assert_eq!(
        links.changed(),
        [
            (fixture.path("etc/a"), "files/a"),
            (fixture.path("etc/s/b"), "files/s/b")
        ]
    );
    links.create().expect("links");
    assert_eq!(
        tree(&fixture),
        "..a.saved-1 ..s.saved-1>../private a>a s/ s/b>s/b"
    );
    assert_eq!(fixture.read("etc/..a.saved-1"), "theirs");
    fs::remove_dir(fixture.path("private")).expect("an empty directory");
}

#[test]
fn nested_links_take_precedence() {
    let fixture = Fixture::new();
    let text = "files/d/=@, files/x=@/a, files/e/=@/s, files/x=@/t/x";
    let links = start(&fixture, text, &["d/a", "d/b", "d/s/c", "e/f", "x"]);
    assert_eq!(tree(&fixture), "a>x b>d/b s/ s/f>e/f t/ t/x>x");
    assert!(links.changed().is_empty() && links.create().expect("links").is_empty());
}

#[test]
fn link_to_directory_uses_existing_directory() {
    for (on_conflict, expected) in [
        (OnConflict::Keep, "a>d/a image s/ s/image"),
        (
            OnConflict::Replace,
            "..image.saved-1 a>d/a s/ s/..image.saved-1",
        ),
    ] {
        let fixture = Fixture::new();
        fs::create_dir(fixture.path("etc/s")).expect("a directory");
        for name in ["etc/image", "etc/s/image"] {
            fs::write(fixture.path(name), "").expect("a file");
        }
        let mut record = String::new();
        for _container in 0..2 {
            let mut links = links(&fixture, "files/d=@", on_conflict, &["d/a", "d/b"]);
            links.set_record(record);
            links.create_first().expect("links");
            record = links.record();
            links.update(set(&["d/a"]), &[]).expect("an update");
            assert_eq!(tree(&fixture), expected);
        }
    }
}

#[test]
fn live_directory_replaces_earlier_single_link() {
    let fixture = Fixture::new();
    start(&fixture, "files/d=@/d", &["d/a"]);
    assert_eq!(tree(&fixture), "d>d");
    start(&fixture, "files/d/=@/d", &["d/a"]);
    assert_eq!(tree(&fixture), "d/ d/a>d/a");
}

#[test]
fn failed_update_can_be_undone() {
    let fixture = Fixture::new();
    let mut links = start(&fixture, "files/=@", &["a"]);
    let too_long = "z".repeat(300);
    let failed = links.update(set(&["b", &too_long]), &[]);
    failed.expect_err("the name is too long");
    links.create().expect("links");
    assert_eq!(tree(&fixture), "a>a");
}

#[test]
fn root_directory_is_not_part_of_live_directory() {
    let fixture = Fixture::new();
    let inside = fixture.path("root/svc/demo/link");
    symlink(fixture.path("root/svc/demo/config"), &inside).expect("a link");
    let text = format!("files/={}", fixture.path("").display());
    let mut links = start(&fixture, &text, &[]);
    assert!(inside.is_symlink());
    let failed = links.update(set(&["root/a"]), &[]);
    failed.expect_err("the subdirectory is the root");
}

#[test]
#[ignore = "needs root: run make test-system"]
fn root_closes_only_its_own_volumes() {
    let fixture = Fixture::new();
    let volumes = ["etc/directory", "etc/live/0", "etc/shared"].map(|it| fixture.path(it));
    for volume in &volumes {
        fs::create_dir_all(volume).expect("a directory");
        fs::set_permissions(volume, Permissions::from_mode(0o3777)).expect("a mode");
    }
    let text = "files/=@/directory, files/a=@/live/0/sub/a, files/a=@/shared/a";
    let mut links = links(&fixture, text, OnConflict::Keep, &["a"]);
    links.live_volumes = fixture.path("etc/live");
    links.create_first().expect("links");
    let modes = volumes.map(|it| it.metadata().expect("a directory").mode() & 0o7777);
    assert_eq!(modes, [0o3755, 0o3755, 0o3777]);
}
