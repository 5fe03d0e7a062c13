use serde_json::json;

use super::*;

/// Asserts the result of giving the source the values of the expected text.
#[track_caller]
fn assert_edit(source: &str, expected: &str) {
    let documents = read(expected.as_bytes()).expect(expected);
    let edited = edit(source.as_bytes(), &documents).expect(source);
    assert_eq!(edited, expected, "\n{source}\nbecame\n{edited}");
}

#[test]
fn adopts_workload_with_minimal_changes() {
    assert_edit(
        r#"# The shop.
kind:   Service
--- # next

kind: Deployment
metadata:
  name: 'web'   # short
spec:
  containers:
  - name: nginx
    args: ["-g", "daemon off;"]

    volumeMounts:
    # The configuration.
    - name: conf # from Git
      mountPath: /etc/nginx/conf.d
    - {name: tls,  mountPath: /tls}
  # Ships logs.
  - name:  logs
  volumes: []
"#,
        r#"# The shop.
kind:   Service
--- # next

kind: Deployment
metadata:
  name: 'web'   # short
  annotations:
    kubesup.dev/restart-if-changed: |
      a.conf
      b.conf
    kubesup.dev/reconfigure-error: '\[emerg\]'
spec:
  containers:
  - name: nginx
    args: ["-e", "-g", "daemon off;"]

    volumeMounts:
    - name: kubesup
      mountPath: /kubesup
    # The configuration.
    - name: live # from Git
      mountPath: /etc/nginx/conf.d
      readOnly: true
    - {name: tls,  mountPath: /tls, readOnly: true}
    command: [/kubesup/kubesup, run, --, "http://a:80/"]
  # Ships logs.
  - name:  logs
  volumes:
  - name: live
    secret:
      defaultMode: 0400
"#,
    );
}

#[test]
fn new_text_follows_indentation() {
    assert_edit("a:\n    - x\n", "a:\n    - x\nb:\n    c:\n        - d\n");
    assert_edit("a:\n-   b: 1\n", "a:\n-   b: 1\n-   c: 1\n    d: 2\n");
    assert_edit("a: 1\n---\nb:\n- x\n", "a: 1\nc:\n- z\n---\nb:\n- x\n");
    assert_edit("  a: 1\n", "  a: 1\n  b: 2\n");
}

#[test]
fn empty_value_gets_items() {
    assert_edit("c:\nd: 1\n", "c:\n  - a\nd: 1\n");
    assert_edit(
        "c:  # none\n  # - b\nd: 1\n",
        "c:  # none\n  # - b\n  - a\nd: 1\n",
    );
    assert_edit("c: null\n", "c:\n  - a\n");
    assert_edit("c: [] # none\n", "c: [a] # none\n");
    assert_edit("c: {} # none\n", "c: # none\n  a: b\n");
    assert_edit("c:\n", "c: a\n");
}

#[test]
fn flow_collections_stay_flow() {
    for (source, expected) in [
        ("[a]", "[a, b]"),
        ("[ a ]", "[ b, a ]"),
        ("[a, 'b', c]", "['b']"),
        ("{ a: 1, b: 2 }", "{ a: 1 }"),
        ("{ a: 1 }", "{ b: [c, {d: e}] }"),
        ("[a]", "[]"),
        ("[\n  a, # 1\n  b # 2\n]", "[\n  a, # 1\n  b, # 2\n  c\n]"),
        ("[\n  a,\n  b, # 2\n  c,\n]", "[\n  # 2\n  c,\n]"),
        ("[\n  a,\n  b\n]", "[\n  a\n]"),
    ] {
        assert_edit(
            &format!("k: {source} # k\n"),
            &format!("k: {expected} # k\n"),
        );
    }
}

#[test]
fn comments_of_removed_entries_survive() {
    assert_edit(
        "a: 1 # 1\nb:\n  # 2\n  c: '#x' # 3\nd: 3\n",
        "# 1\n# 2\n# 3\nd: 3\n",
    );
    assert_edit("- a: 1\n  b: 2\n", "- b: 2\n");
    assert_edit("- a: 1 # 1\n  b: 2\n", "- # 1\n  b: 2\n");
    assert_edit("a:\n- b # 1\nc: 1\n", "a: []\n# 1\nc: 1\n");
    assert_edit("a: | # 1\n  #x\nb: 1\n", "a: c # 1\nb: 1\n");
}

#[test]
fn block_scalars_do_not_absorb_neighbors() {
    assert_edit("a: x # 1\n    # 2\n", "a: | # 1\n  b\n# 2\n");
    assert_edit("a: |\n  x\nb: 1\n    # 1\n", "a: |\n  x\n# 1\n");
    assert_edit("a: |+\n  x\n\nb: 1\n\nc:  2\n", "a: |+\n  x\n\nc:  2\n");
    assert_edit(
        "a: >-\n  x\n\n# 1\n",
        "a: >-\n  x\nb: |-\n  c\n  d\n\n# 1\n",
    );
    assert_edit("a: 1\n", "a: \" b\\nc\"\n");
}

#[test]
fn list_items_keep_their_text() {
    assert_edit("- 'a'\n- 'b'\n- 'c'\n", "- c\n- 'a'\n- 'b'\n");
    assert_edit("- -v # 1\n- a\n- '-v'\n- b\n", "# 1\n- a\n- '-v'\n- b\n");
    assert_edit(
        "- {name: a, v: 1}\n- {name: b, v: 1}\n",
        "- name: c\n- {name: b, v: 2}\n",
    );
    assert_edit("- - a\n  - 'b'\n", "- - c\n  - a\n  - 'b'\n");
}

#[test]
fn preserves_line_endings_and_byte_order_mark() {
    assert_edit(
        "\u{feff}a: é # 1\r\nb: 1",
        "\u{feff}a: | # 1\r\n  x\r\nb: 1\r\nc: 2",
    );
    assert_edit("a: 1\nb: |\n  x", "a: 2\nb: |\n  x");
    // Without the newline, only kubectl would read the value correctly.
    assert_edit("a: 1", "a: |\n  x\n");
}

#[test]
fn aliases_keep_their_values() {
    let source = "a: &m\n- x\nb: *m # 1\nc: 1\n";
    assert_edit(source, "a: &m\n- x\nb: *m # 1\nc: 2\n");
    assert_edit(source, "a: &m\n- x\n- z\nb: # 1\n- x\nc: 1\n");
    assert_edit(source, "a: &m\n- x\nb: # 1\n- z\nc: 1\n");
    assert_edit(source, "a: &m\n- z\nb: *m # 1\nc: 1\n");
    assert_edit(source, "b: # 1\n- x\nc: 1\n");
    assert_edit("a: &s x\nb: [*s]\n", "a: z\nb: [x]\n");
}

#[test]
fn merge_keys_follow_kubectl() {
    let source = "p: &p {a: 1, b: 2}\nm:\n  a: 0\n  <<: *p\n";
    assert_edit(source, "p: &p {a: 1, b: 2}\nm:\n  a: 0\n  <<: *p\n  b: 3\n");
    assert_edit(source, "p: &p {a: 1, b: 2}\nm:\n  <<: *p\n  a: 3\n");
    assert_edit(source, "p: &p {a: 1, b: 2}\nm:\n  a: 1\n");
    assert_edit(source, "p: &p {a: 1, b: 3}\nm:\n  a: 1\n  b: 2\n");
}

#[test]
fn rewrites_only_node_with_rare_syntax() {
    assert_edit(
        "a:  1\nb:\n  ? c # 1\n  : 2\n",
        "a:  1\nb:\n  # 1\n  c: 3\n",
    );
    assert_edit("a:  1\nb: [c: 1, {d}]\n", "a:  1\nb: [{c: 2}, {d}]\n");
    assert_edit("# 1\n? a # 2\n: 1\n# 3\n", "# 1\n# 2\na: 2\n# 3\n");
}

#[test]
fn json_stays_json() {
    assert_edit(
        "{\n\t\"a\": [1, 2],\n\t\"b\": {}\n}\n",
        "{\n\t\"a\": [1, 2, \"x\"],\n\t\"b\": {\n\t\t\"mode\": 256\n\t},\n\t\"c\": [\n\t\ttrue\n\t]\n}\n",
    );
    assert_edit(r#"{"a":  1}{"b": 2} "#, r#"{"a":  1}{"b": 2, "c": "d"} "#);
    assert_edit(
        r#"{"a": "\ud83d\ude00"}"#,
        r#"{"a": "\ud83d\ude00", "b": 1}"#,
    );
}

#[test]
fn skips_empty_documents() {
    assert_edit(
        "---\n# 1\n---\nnull\n---\na: 1\n...\n---\nb: 1\n---\n",
        "---\n# 1\n---\nnull\n---\na: 1\nc: 2\n...\n---\nb: 2\n---\n",
    );
}

#[test]
fn fails_instead_of_returning_wrong_text() {
    for documents in [
        vec![],
        vec![json!(null)],
        vec![json!({"<<": 1})],
        vec![json!({}); 2],
    ] {
        let result = edit(b"a: 1\n", &documents);
        assert!(matches!(result, Err(SyntaxError::Unwritable)), "{result:?}");
    }
    assert!(matches!(edit(b"a: [\n", &[]), Err(SyntaxError::Yaml(_))));
}

#[test]
fn edits_every_item_of_large_files() {
    let item = |index| format!("- metadata: {{name: a{index}}} # {index}\n");
    let old: String = (0..1_000).map(item).collect();
    let new: String = (0..1_000).map(|index| item(index) + "  b: 1\n").collect();
    assert_edit(&format!("items:\n{old}"), &format!("items:\n{new}"));
    assert_edit(&"a: x\n---\n".repeat(10_000), &"a: z\n---\n".repeat(10_000));
}
