//! Tests how the page shows an edit, its failure, and the revision that runs instead.

use serde_json::json;

use super::{HTML_INJECTION, assert_accessible, demo, local, open, revision, write_greeting};
use crate::support::browser::Browser;
use crate::support::kubesup::signal_process;
use crate::support::package::TestDir;
use crate::support::wait_until;

/// Prints 40 lines, and then an error.
const LONG_FAILURE: &str = "{ seq -f 'step %g' 40; echo the real error; exit 1; }";

fn banner_class(browser: &Browser) -> String {
    let class = browser.run("return document.getElementById('banner').className");
    class.as_str().expect("a class").to_owned()
}

/// Returns the result in the newest row of the history that shows this text.
fn result_of(browser: &Browser, text: &str) -> String {
    let result = browser.run(&format!(
        "const rows = [...document.querySelectorAll('#changes tbody tr')];
         return rows.find(row => row.innerText.includes({text:?}))?.lastChild.innerText ?? ''"
    ));
    result.as_str().expect("a string").to_owned()
}

/// Checks that the output in this element starts at its end, and that its hidden part marks the cut.
fn assert_shows_end_of_output(browser: &Browser, selector: &str) {
    let output = format!("{selector} .output");
    let end = browser.wait_text(&output, "the real error");
    assert!(end.contains("step 40") && !end.contains("step 30"), "{end}");
    let script = format!("const node = document.querySelector({output:?});");
    assert_eq!(
        browser.run(&format!(
            "{script} return node.scrollHeight > node.clientHeight"
        )),
        false
    );
    browser.click(&format!("{output} summary"));
    let all = browser.wait_text(&output, "step 30");
    assert!(all.contains("earlier lines are omitted\nstep 22"), "{all}");
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn edit_shows_changed_lines_as_text_with_spaces() {
    let dir = demo("hi", 0);
    let (kubesup, browser) = open(local(&dir));
    let greeting = format!("a   b {HTML_INJECTION}");
    write_greeting(&dir, &greeting);
    browser.wait_text("#changes .added", &format!("greeting = \"{greeting}\""));
    browser.wait_text("#changes .removed", "greeting = \"hi\"");
    browser.wait_text("#config", &greeting);
    assert_eq!(browser.run("return document.images.length"), 0);
    wait_until(
        "the edit is applied",
        || result_of(&browser, "a   b"),
        |result| result == "applied",
    );
    let applied = revision(&kubesup, "applied");
    browser.wait_text("#reasons", &format!("running with revision {applied}"));
    browser.wait_text("#changes", &format!("Revision {applied} running"));
    assert_eq!(browser.console_errors(), [""; 0]);
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn encoded_key_is_shown_as_its_file() {
    let dir = TestDir::new();
    let annotations = json!({"kubesup.dev/files": "conf=*", "kubesup.dev/reconfigure": "none"});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "demo-0", "annotations": annotations},
        "spec": {"containers": [{"name": "demo"}]},
    });
    dir.write("pod.yaml", &pod.to_string());
    let edit = |text: &str| {
        let data = json!({"conf.d..a.conf": text, "b.conf": text});
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "conf"}, "data": data});
        dir.write("conf.yaml", &object.to_string());
    };
    edit("old");
    let (kubesup, browser) = open(local(&dir).command(&["sleep", "1000"]));
    edit("new");
    let changes = browser.wait_text("#changes", "conf.d/a.conf (key conf.d..a.conf) changed");
    assert!(changes.contains(": b.conf changed"), "{changes}");
    let history = kubesup.run_subcommand(&["history"]).stdout;
    assert!(history.contains("(file conf.d/a.conf)"), "{history}");
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn invalid_manifest_and_failed_check_are_rejections() {
    let dir = demo("hi", 0);
    dir.write(
        "hooks/check",
        &format!("#!/bin/sh\ntest {{{{cfg.greeting}}}} != typo || {LONG_FAILURE}\n"),
    );
    let (kubesup, browser) = open(local(&dir));
    let running = format!("This Pod runs revision {}.", revision(&kubesup, "applied"));

    dir.write("config-map.yaml", "data: [\n");
    let failure = browser.wait_text("#failure", "a manifest is invalid");
    assert!(
        failure.contains("config-map.yaml, line ") && failure.contains(&running),
        "{failure}"
    );
    let page = browser.text("body");
    assert!(!page.contains("may be stale"), "{page}");
    assert_eq!(banner_class(&browser), "degraded");
    assert_eq!(browser.run("return document.title"), "! demo.default");

    write_greeting(&dir, "typo");
    browser.wait_text("#failure .added", "greeting = \"typo\"");
    let failure = browser.wait_text("#failure", "Fix or revert ConfigMap default/demo-config.");
    assert!(
        failure.contains(&running) && !failure.contains("manifest"),
        "{failure}"
    );
    assert_shows_end_of_output(&browser, "#failure");
    assert_accessible(&browser);

    write_greeting(&dir, "hi");
    wait_until(
        "the page is green",
        || banner_class(&browser),
        |class| class == "good",
    );
    assert_eq!(browser.text("#failure"), "");
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn rollback_names_running_revision_until_program_is_down() {
    let dir = demo("hi", 0);
    dir.write(
        "hooks/run",
        &format!(
            "#!/bin/sh\ntest {{{{cfg.greeting}}}} != crash -a ! -e {{{{pkg.svc_var_path}}}}/down || {LONG_FAILURE}\n\
             exec sleep 1000\n"
        ),
    );
    let builder = local(&dir).flag("--stability-window", "10m");
    let (kubesup, browser) = open(builder.flag("--output", "pipe"));
    let first = revision(&kubesup, "applied");
    // This edit works, but the rollback also undoes it, because it is not stable yet.
    write_greeting(&dir, "unproven");
    wait_until(
        "the first edit is applied",
        || result_of(&browser, "unproven"),
        |result| result == "applied",
    );
    write_greeting(&dir, "crash");
    browser.wait_text("#failure", &format!("This Pod runs revision {first}."));
    browser.wait_text("#failure .added", "greeting = \"crash\"");
    browser.wait_text("#reasons", "The Pod is ready despite the failure above.");
    assert_shows_end_of_output(&browser, "#failure");
    for (row, result) in [
        (format!("Rollback to revision {first}"), "restored"),
        ("\"crash\"".to_owned(), "rolled back"),
        ("\"hi\"".to_owned(), "rolled back"),
    ] {
        assert_eq!(result_of(&browser, &row), result, "{row}");
    }
    browser.click("#changes details:has(.output) > summary");
    assert_shows_end_of_output(&browser, "#changes");
    assert_accessible(&browser);

    std::fs::write(kubesup.file("var/down"), "").expect("a file");
    signal_process(i32::try_from(kubesup.main_pid()).expect("a PID"), 9);
    let page = browser.wait_text("main", "The program is not running. Its files have");
    assert!(page.contains("NOT READY"), "{page}");
    for claim in ["despite", "stays ready", "runs revision"] {
        assert!(!page.contains(claim), "{claim}: {page}");
    }
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn health_warning_does_not_look_healthy() {
    let dir = demo("hi", 0);
    dir.write(
        "hooks/health-check",
        // The reason is the first line that kubesup retains, and never the mark of the cut.
        "#!/bin/sh\nyes the disk is almost full | head -n 30\nexit 1\n",
    );
    let (_kubesup, browser) = open(local(&dir));
    let banner = browser.wait_text("#banner", "READY, WITH WARNINGS");
    assert!(
        banner.contains("the disk is almost full") && !banner.contains("✓ healthy"),
        "{banner}"
    );
    assert_eq!(banner_class(&browser), "warning");
    assert_eq!(browser.run("return document.title"), "! demo.default");
    assert_accessible(&browser);
}
