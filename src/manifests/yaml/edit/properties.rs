//! Applies random changes to sources that combine many kinds of syntax.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::json;

use super::*;

/// Map entries. Each `#@` becomes a unique comment.
const FRAGMENTS: &[&str] = &[
    "a: 1 #@\n#@\n\nb: 'x #y'   #@\n      #@\nc: \"é\"",
    "a: #@\n  #@\nb:\nc: ~\nd: [] #@\ne: { #@\n }",
    "a:\n- x #@\n#@\n- z\n\n-\n- x",
    "a:\n    #@\n    -   name: p #@\n        v: 1\n\n    - #@\n      name: q\n    - - 1 #@\n      - - 2",
    "a: | #@\n  x\n  # text\n\nb: 1\n   #@\nc: >-\n    x\n    z\n  #@\nd: 2",
    "a: |+\n  x\n\nb: 1\n\nc: |2\n   x\n     \nd: |\ne:\n- |+\n  x\n- z\n\n- |-\n  x",
    "a: one\n  two\nb: \"one\n  two\" #@\nc: #@\n  three",
    "a: [x, 'z', {b: 1, c: [2,3]}, [ ]] #@\nb: { c: 1, \"d\":2, }",
    "a: [ #@\n  x, #@\n  #@\n  {b: 1, #@\n   c: #@\n    2},\n  z #@\n ]",
    "a: [x #@\n  , z, w,\n  v,\n ]\nb: {\n  c: 1,\n  d: [1, #@\n    2]}",
    "a: &l #@\n- &i {name: p}\n- &s x\nb: *l #@\nc: [*i, *s]\nd:\n- *l\n- &s z\n- *s",
    "a: &m\n  x: 1 #@\n  z: &e\nb:\n  x: 0\n  <<: *m #@\n  z: 2\nc: {<<: [*m, {w: *e}], v: 1}",
    "a:\n- &m\n  &k x: 1\n- <<: *m\n  z: *k\nb: &n {c: 1}\n<<: *n",
    "a:\n  ? x #@\n  : - 1\n  ? z\nb: [x: 1, {z, w: }] #@",
    "9000: 0644\n'on': yes\n?a: 1.5\nb  : \t-1\t#@",
];

const STRINGS: &[&str] = &[
    "x",
    "",
    "on",
    "1.10",
    "--",
    "---",
    "a:b",
    "a: b",
    "a #b",
    r"^\d+'$",
    "é\u{85}",
    "a\n",
    "a\nb",
    "\na\n #b\n",
    " a\nb",
    "a\n\n",
    "a\n  \n",
    "a\r\n",
];

const KEYS: &[&str] = &["a", "x", "name", "mode", "on", "a b", "--", "---", "..."];

/// A line that no change selects. It loses its spacing if the whole document is rewritten.
const UNTOUCHED: &str = "untouched:   'text'";

fn source() -> impl Strategy<Value = String> {
    let fragment = (select(FRAGMENTS), select(&["  ", "    ", "- ", "  - "]));
    let document = vec(fragment, 1..3).prop_map(|fragments| {
        let mut lines = vec!["#@".to_owned(), UNTOUCHED.to_owned()];
        for (index, (fragment, prefix)) in fragments.into_iter().enumerate() {
            let indented = fragment.replace('\n', &format!("\n{}", " ".repeat(prefix.len())));
            lines.push(format!("k{index}:\n{prefix}{indented}"));
        }
        lines.join("\n")
    });
    let format = (
        select(&["", BYTE_ORDER_MARK]),
        select(&["\n", "\r\n"]),
        select(&["", "\n", "\n\n#@\n"]),
    );
    (vec(document, 1..3), format).prop_map(|(documents, (start, newline, end))| {
        let text = format!("{start}{}{end}", documents.join("\n--- #@\n"));
        let parts = text.split_inclusive("#@").enumerate();
        let text: String = parts
            .map(|(index, part)| part.replace("#@", &format!("# c{index};")))
            .collect();
        text.replace('\n', newline)
    })
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        3 => select(STRINGS).prop_map(Value::from),
        1 => select(vec![json!(null), json!(true), json!(256), json!(-0.5)]),
    ];
    leaf.prop_recursive(3, 8, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Value::from),
            vec((select(KEYS), inner), 0..3).prop_map(Value::from_iter),
        ]
    })
}

#[derive(Clone, Debug)]
enum Change {
    Replace(Value),
    Insert(Index, &'static str, Value),
    Remove(Index),
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        value().prop_map(Change::Replace),
        (any::<Index>(), select(KEYS), value())
            .prop_map(|(at, key, value)| Change::Insert(at, key, value)),
        any::<Index>().prop_map(Change::Remove),
    ]
}

/// Collects the JSON pointers of the values under `value`.
fn pointers(value: &Value, path: &str, found: &mut Vec<(String, bool)>) {
    let children: Vec<_> = match value {
        Value::Array(items) => items
            .iter()
            .enumerate()
            .map(|(index, item)| (index.to_string(), item))
            .collect(),
        Value::Object(map) => map
            .iter()
            .map(|(key, value)| (key.clone(), value))
            .collect(),
        _ => Vec::new(),
    };
    for (key, child) in children.into_iter().filter(|(key, _)| key != "untouched") {
        let path = format!("{path}/{key}");
        pointers(child, &path, found);
        found.push((path, child.is_array() || child.is_object()));
    }
}

fn apply(document: &mut Value, target: Index, change: Change) {
    let mut found = Vec::new();
    pointers(document, "", &mut found);
    found.retain(|(_, is_collection)| *is_collection || matches!(change, Change::Replace(_)));
    if found.is_empty() {
        return;
    }
    let target = document
        .pointer_mut(&target.get(&found).0)
        .expect("a value");
    match (target, change) {
        (target, Change::Replace(value)) => *target = value,
        (Value::Array(items), Change::Insert(at, _, value)) => {
            items.insert(at.index(items.len() + 1), value);
        }
        (Value::Object(map), Change::Insert(_, key, value)) => {
            drop(map.insert(key.to_owned(), value));
        }
        (Value::Array(items), Change::Remove(at)) if !items.is_empty() => {
            drop(items.remove(at.index(items.len())));
        }
        (Value::Object(map), Change::Remove(at)) if !map.is_empty() => {
            let key = map.keys().nth(at.index(map.len())).cloned().expect("a key");
            map.shift_remove(&key);
        }
        _ => {}
    }
}

fn changed(source: &str, changes: Vec<(Index, Index, Change)>) -> Vec<Value> {
    let mut documents = read(source.as_bytes()).expect(source);
    for (document, target, change) in changes {
        apply(document.get_mut(&mut documents), target, change);
    }
    documents
}

proptest! {
    #[test]
    fn yaml_keeps_values_and_comments(source in source(), changes in vec((any::<Index>(), any::<Index>(), change()), 1..8)) {
        let documents = changed(&source, changes);
        let edited = edit(source.as_bytes(), &documents)?;
        prop_assert_eq!(read(edited.as_bytes())?, documents);
        let comments = |text: &str| -> Vec<String> {
            let lines = text.lines().filter_map(|line| line.split_once("# c"));
            lines.map(|(_, comment)| comment.to_owned()).collect()
        };
        prop_assert_eq!(comments(&edited), comments(&source), "{}", edited);
        prop_assert_eq!(edited.matches(UNTOUCHED).count(), source.matches(UNTOUCHED).count(), "{}", edited);
        let crlf_count = if source.contains('\r') { edited.matches('\n').count() } else { 0 };
        prop_assert_eq!(edited.matches("\r\n").count(), crlf_count);
    }

    #[test]
    fn json_keeps_values_and_syntax(source in source(), is_pretty: bool, changes in vec((any::<Index>(), any::<Index>(), change()), 1..8)) {
        let format = |value: &Value| if is_pretty { format!("{value:#}\n") } else { value.to_string() };
        let source: String = read(source.as_bytes())?.iter().map(format).collect();
        let source = source.replace("\"untouched\":", "\"untouched\"  :");
        let documents = changed(&source, changes);
        let edited = edit(source.as_bytes(), &documents)?;
        prop_assert_eq!(edited.matches("\"untouched\"  :").count(), documents.len(), "{}", edited);
        prop_assert_eq!(json(&edited), Some(documents));
    }
}
