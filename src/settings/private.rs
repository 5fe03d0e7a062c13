//! Marks output, arguments and setting values as private, and hides private text from the public.
//!
//! Such text can contain secrets that kubesup cannot identify, such as `envFrom` values. The code that captures or first
//! quotes the text therefore encloses it in marks. Any message can then include the text, because [`Audience::view`]
//! finds the marks where the message leaves kubesup. If truncation removes a mark, more text is hidden, never less.
//!
//! `supervisor` marks each line of output when it captures the line, and `Secrets::sanitize` in `service` redacts,
//! escapes and truncates it. A message that quotes an argument or a value calls [`mark`]. The marked text is hidden in
//! Events, in the termination message and in responses to other Pods, and [`omit`] keeps it out of the rollout state.

use std::borrow::Cow;

/// The mark before private text. Both marks are rare, printable characters, so that escaping leaves them unchanged.
pub const START: char = '\u{2e04}';
/// The mark after private text.
pub const END: char = '\u{2e05}';

/// The placeholder for private text.
pub const HIDDEN: &str = "<hidden, see the log>";

/// Marks a line as private. Indentation stays outside the marks, and a blank line becomes empty.
pub fn mark(line: &str) -> String {
    let line = line.trim_end();
    let (indentation, text) = line.split_at(line.len() - line.trim_start().len());
    if text.is_empty() {
        return String::new();
    }
    let text = text.replace([START, END], "\u{fffd}");
    format!("{indentation}{START}{text}{END}")
}

/// Returns whether the text contains a mark.
pub fn is_marked(text: &str) -> bool {
    text.contains(START) || text.contains(END)
}

/// The readers of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Audience {
    /// Other Pods, and readers of Events and of the Pod's status.
    #[default]
    Public,
    /// Readers of the log, and clients on the control socket, on localhost or with the token.
    Trusted,
}

impl Audience {
    /// Returns the message without marks. For the public, replaces each run of private text with one [`HIDDEN`].
    pub fn view(self, message: &str) -> Cow<'_, str> {
        if !is_marked(message) {
            return message.into();
        }
        if self == Audience::Trusted {
            return message.replace([START, END], "").into();
        }
        replace_private(message, |shown| {
            let text = shown.trim_end_matches([' ', '|']);
            if text.ends_with(HIDDEN) {
                shown.truncate(text.len());
            } else {
                shown.push_str(HIDDEN);
            }
        })
        .into()
    }
}

/// Returns the message without its private text, for a summary that anyone may read. Unlike [`Audience::view`], leaves no
/// placeholder, and also removes the separators before the private text.
pub fn omit(message: &str) -> String {
    replace_private(message, |shown| {
        shown.truncate(shown.trim_end_matches([' ', '|', ':']).len());
    })
}

/// Removes each piece of private text. In its place, `replace` edits the end of the result so far.
fn replace_private(message: &str, replace: impl Fn(&mut String)) -> String {
    let mut shown = String::new();
    for part in message.split_inclusive(END) {
        match part.split_once(START) {
            Some((public, _)) => {
                shown.push_str(public);
                replace(&mut shown);
            }
            None if part.ends_with(END) => replace(&mut shown),
            None => shown.push_str(part),
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::printable;

    #[test]
    fn only_trusted_readers_see_private_text() {
        let message = format!("failed: {} | {} (status 1)", mark("a"), mark("  b\r"));
        assert_eq!(
            Audience::Trusted.view(&message),
            "failed: a |   b (status 1)"
        );
        assert_eq!(
            Audience::Public.view(&message),
            format!("failed: {HIDDEN} (status 1)")
        );
        assert_eq!(omit(&message), "failed (status 1)");
        assert_eq!(mark(" \t"), "");
    }

    proptest! {
        #[test]
        fn escaping_and_truncation_reveal_nothing(
            line in "[X \u{1b}\u{2e04}\u{2e05}]{0,20}",
            length in 0_usize..200,
        ) {
            let message = format!("a {} b {:?} c", printable::strict_line(&mark(&line)), mark(&line));
            let head: String = message.chars().take(length).collect();
            let tail: String = message.chars().skip(length).collect();
            for part in [head, tail] {
                prop_assert!(!Audience::Public.view(&part).contains('X'), "{part}");
                prop_assert!(!omit(&part).contains('X'), "{part}");
            }
        }
    }
}
