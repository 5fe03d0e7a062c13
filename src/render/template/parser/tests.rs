//! Compares the parse in pieces with the engine's parse of the whole text.

use proptest::prelude::*;
use proptest::sample::select;

use super::*;

#[rustfmt::skip]
const FRAGMENTS: &[&str] = &[
    "\n", "\n", "\n", "\n", "\r\n", "\r", " ", "  ", "\t", "é", "x", "}", "{ ", "\u{a0}",
    "\\", "\\\\", "\\ ", "\\{{", "\\{{a}}", "\\{{{", "\\{{{{", "\\\\{{a}}",
    "{{a}}", "{{a}}", "{{~a}}", "{{a~}}", "{{ ~ a ~ }}", "{{{a}}}", "{{{a~}}}", "{{~{a}~}}", "{{{a} }}", "{{&a}}",
    "{{f \"}}\\\\\" (g\n1)}}", "{{f {\"a\":{}}}}", "{{else.a}}", "{{else.a~}}", "{{f \"~\"}}",
    "{{a~}}\n", "\n{{> p~}}\n", "{{&a~}}", "{{{a~ }}}", "{{{a} ~}}", "{{! ~}}",
    "{{! c }}", "{{!-- }} \\ --}}", "{{!-- c }}", "{{> p}}", "{{~> p}}", "{{> p~}}", "{{*d}}",
    "{{{{raw}}}} {{a}} \\{{ \\\\{{ \\{{{{ {{{{/raw}}}}", "{{{{raw}}}}\n{{{{/raw~}}}}",
];

/// The opening, middle and closing tags of each kind of block.
const BLOCKS: &[[&str; 3]] = &[
    ["{{#if a}}", "{{else}}", "{{/if}}"],
    ["\n{{#if a}}\n", "\n {{else if b}}\n", "\n  {{/if}} \n"],
    ["{{~#if a~}}", "{{~^~}}", "{{~/if~}}"],
    ["\n{{ #each a as |b|~}}\n", "", "\n{{~/each}}\n"],
    ["\n{{#if a~}}\n", "\n{{else~}}\n", "\n{{/if~}}\n"],
    ["\n{{#if a~}}\n", "{{else if b~}}", "\n{{/if~}} \r\n"],
    ["\n{{#if a~}}\n", "\n{{elseif b~}}\n", "{{/if~}}"],
    ["{{#> p}}", "", "{{/p}}"],
    ["{{#*inline \"p\"}}", "", "{{/inline}}"],
];

fn template() -> impl Strategy<Value = String> {
    let sequence =
        |part| prop::collection::vec(part, 0..8).prop_map(|parts: Vec<String>| parts.concat());
    let fragment = select(FRAGMENTS).prop_map(str::to_owned).boxed();
    sequence(fragment.clone()).prop_recursive(3, 40, 4, move |inner| {
        let block = (select(BLOCKS), inner.clone(), inner).prop_map(
            |([open, middle, close], one, other)| format!("{open}{one}{middle}{other}{close}"),
        );
        sequence(prop_oneof![3 => fragment.clone(), 1 => block].boxed())
    })
}

/// Removes what a render cannot observe: empty strings, and the positions of strings.
fn normalize(template: &mut Template) {
    let is_text = |element: &TemplateElement| matches!(element, TemplateElement::RawString(_));
    let mut elements = template.elements.iter();
    template
        .mapping
        .retain(|_| !elements.next().is_some_and(is_text));
    template
        .elements
        .retain(|element| *element != TemplateElement::RawString(String::new()));
    template
        .elements
        .iter_mut()
        .flat_map(bodies)
        .for_each(normalize);
}

/// A normalized template, or the position and the reason of an error.
type Outcome = Result<Template, (Option<(usize, usize)>, String)>;

/// Returns the outcome of the parse in pieces, and that of the engine.
fn outcomes(text: &str, tags: usize) -> [Outcome; 2] {
    let in_pieces =
        parse_in_pieces(text, tags, &AtomicBool::new(false)).map_err(|error| match error {
            ParseError::Invalid(error) => error,
            ParseError::Canceled => panic!("canceled"),
        });
    [in_pieces, Template::compile(text)].map(|result| {
        let mut template = result.map_err(|error| (error.pos(), error.reason().to_string()))?;
        normalize(&mut template);
        Ok(template)
    })
}

fn assert_parses_like_engine(text: &str, tags: usize) {
    let [actual, expected] = outcomes(text, tags);
    assert_eq!(actual, expected, "{text:?}");
}

proptest! {
    #[test]
    fn random_template_parses_like_engine(text in template(), tags in 1..4_usize) {
        // If a template has two errors, either can be reported.
        let [actual, expected] = outcomes(&text, tags).map(Result::ok);
        prop_assert!(actual == expected, "{text:?}");
    }
}

#[test]
fn errors_have_position_in_whole_template() {
    for mistake in [
        "{{#if a}}{{a}}{{a}}{{/each}}",
        "{{#if a}}",
        "{{/if}}",
        "{{a",
        "{{f 01}}",
    ] {
        let lines = "\\ {{a}} {{a}}\n".repeat(5);
        assert_parses_like_engine(&format!("{lines}{{{{a}}}}é{mistake}{lines}"), 2);
    }
}

#[test]
fn long_template_is_cut_into_short_pieces() {
    for unit in [
        "{{a}}",
        "{{{a}}} ",
        "a = {{a}}\n",
        "{{! a }}\n",
        "{{#if a}}\nx\n{{/if}}\n",
        "  {{> p}}\r\n",
        "a = {{a~}}\n",
        "{{~#if a~}}\n{{~a~}}\n{{~else~}}\n{{a~}}\n{{~/if~}}\n",
    ] {
        let text = format!("{{{{#if a}}}}{}{{{{/if}}}}", unit.repeat(1000));
        let pieces = cuts::pieces(&text, PIECE_TAGS);
        assert!(pieces.len() >= 1000 / PIECE_TAGS - 1, "{unit}");
        assert!(
            join_pieces(&text, PIECE_TAGS, &AtomicBool::new(false)).is_ok(),
            "{unit}"
        );
    }
}

#[test]
fn engine_sees_no_backslash_in_text() {
    assert!(!backslashes::hide(r"\\\ \{{a}} \\{{a}} {{{{raw}}}}\\{{{{/raw}}}}").contains('\\'));
}

#[test]
fn reserved_characters_are_preserved() {
    assert_parses_like_engine("\u{FDD0}\u{FDD1}\\{{ {{a}}{{\u{FDD3}}}{{a}}{{a}}", 1);
}

#[test]
fn canceled_parse_stops() {
    let result = parse(&"{{a}}".repeat(100), &AtomicBool::new(true));
    assert!(matches!(result, Err(ParseError::Canceled)));
}
