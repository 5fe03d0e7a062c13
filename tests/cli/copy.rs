//! Tests `kubesup copy`. `tests/node/stock` runs it in an init container.
#![expect(clippy::disallowed_methods, reason = "bash is a child of the test")]

use std::process::Command;

use crate::support::kubesup::binary;
use crate::support::package::TestDir;

/// Runs a script in a new directory, and returns both output streams. `copy` copies `image` to `$copy`.
#[track_caller]
fn succeeds(script: &str) -> String {
    let dir = TestDir::new();
    let output = Command::new("bash")
        .arg("-ec")
        .arg(format!(
            r#"exec 2>&1; copy=volumes$PWD/image; copy() {{ "$0" copy --to volumes "$PWD/image"; }}; {script}"#
        ))
        .arg(binary())
        .current_dir(dir.path())
        .output()
        .expect("bash");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{script}: {text}");
    text
}

#[test]
fn keeps_content_links_modes_and_times() {
    succeeds(
        "mkdir -p image/conf.d/empty; echo site >image/conf.d/site; echo run >image/script; ln -s ../missing image/link
         chmod 750 image/script; chmod 666 image/conf.d/site; touch -d 2020-01-01 image/script
         umask 077; copy
         list() { find $1 -mindepth 1 -printf '%P %y %m %l\\n' -type f -printf '%P %T@\\n' | sort; }
         diff <(list image) <(list $copy); diff -r --no-dereference image $copy",
    );
}

#[test]
fn repeated_copy_does_not_write_through_links() {
    succeeds(
        "mkdir -p image/conf.d other; echo image >image/main; touch image/conf.d/site; echo mine >live; copy
         ln -sf $PWD/live $copy/main; rm -r $copy/conf.d; ln -s $PWD/other $copy/conf.d; copy
         grep -x mine live; rmdir other; diff -r --no-dereference image $copy",
    );
}

#[test]
fn copy_is_writable_and_has_no_set_id_bit() {
    let output = succeeds(
        "mkdir -p image/conf.d; touch image/tool; chmod 555 image/conf.d; chmod 6755 image/tool; copy
         stat -c %a $copy/conf.d $copy/tool",
    );
    assert_eq!(output, "755\n755\n");
}

#[test]
fn skips_what_program_could_not_read() {
    assert_eq!(succeeds("copy; ls -A $copy"), "");
    // Root reads every file, unless it loses its capabilities.
    let output = succeeds(
        r#"mkdir image; touch image/key image/public; chmod 0 image/key; mkfifo image/pipe
           [ $UID != 0 ] || drop='setpriv --bounding-set -all'
           $drop "$0" copy --to volumes "$PWD/image"; [ "$(ls $copy)" = public ]"#,
    );
    assert!(
        output.contains("image/key: Permission denied") && output.contains("image/pipe"),
        "{output}"
    );
}

#[test]
fn failure_names_fix() {
    for (script, fix) in [
        ("touch volumes; ! copy", "mount a writable volume"),
        (r#"! "$0" copy --to inside "$PWD""#, "into itself"),
        (r#"! "$0" copy --to volumes image"#, "an absolute path"),
    ] {
        let output = succeeds(script);
        assert!(output.contains(fix), "{output}");
    }
}

#[test]
fn first_copy_to_claim_is_never_repeated() {
    succeeds(
        r#"once() { "$0" copy --to volumes --once-into content "$@"; }
           mkdir -p image $copy/lost+found $copy/.content.partial/stale; echo image >image/seed; chmod 700 image
           once "$PWD/image"; diff -r image $copy/content; test "$(stat -c %a $copy/content)" = 700
           echo data >$copy/content/seed; touch image/new
           once "$PWD/image"; grep -x data $copy/content/seed; test ! -e $copy/content/new
           once "$PWD/missing"; rmdir volumes$PWD/missing/content"#,
    );
}
