//! Tests the page while new entries arrive and the history grows.

use serde_json::json;

use super::{demo, local, open, write_greeting};

#[test]
#[ignore = "needs a browser: run make test-system"]
fn growing_history_keeps_focus_and_offers_all_rows() {
    let dir = demo("hi", 0);
    let (_kubesup, browser) = open(local(&dir).flag("--debounce", "10ms"));
    let edit = |number: u32| {
        let greeting = format!("edit-{number}.");
        write_greeting(&dir, &greeting);
        browser.wait_text("#changes .added", &greeting);
    };
    // Open the files of the first start with the keyboard.
    browser.run("(window.summary = document.querySelector('#changes summary')).focus()");
    browser.press("\u{e007}");
    (1..=11).for_each(edit);
    assert_eq!(
        browser.run("return [document.activeElement === summary, summary.parentNode.open]"),
        json!([true, true])
    );

    browser.run("document.getElementById('changes-all').focus()");
    edit(12);
    let collapsed = browser.wait_text("#changes", "Showing 10 of 13.");
    assert!(!collapsed.contains("first start"), "{collapsed}");
    browser.press("\u{e007}");
    let expanded = browser.wait_text("#changes", "Showing 13 of 13.");
    assert!(expanded.contains("first start"), "{expanded}");
}
