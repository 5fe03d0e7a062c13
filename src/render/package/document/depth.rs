//! Checks the nesting depth of TOML and YAML before parsing.
//!
//! Deeply nested input would overflow the stack of a recursive parser or take minutes to parse.

use toml_parser::lexer::TokenKind;

use super::node::MAX_DEPTH;

/// The maximum number of open brackets in a YAML document.
///
/// Brackets in strings and comments can be unbalanced, so this is far above [`MAX_DEPTH`].
pub(super) const MAX_OPEN: usize = 1000;

/// Returns the offset at which a YAML document exceeds [`MAX_OPEN`].
///
/// The YAML scanner's cost for each token grows with depth, so a megabyte of brackets would take minutes.
pub(super) fn too_many_brackets(text: &str) -> Option<usize> {
    let mut open = 0_usize;
    text.bytes().position(|byte| {
        match byte {
            b'[' | b'{' => open += 1,
            b']' | b'}' => open = open.saturating_sub(1),
            _ => {}
        }
        open > MAX_OPEN
    })
}

/// Returns the offset at which a TOML document exceeds [`MAX_DEPTH`], using only the lexer.
///
/// The parser limits brackets and dotted keys separately. Combined, they can overflow the stack when the tree is
/// dropped.
pub(super) fn too_deep(text: &str) -> Option<usize> {
    let mut open: Vec<(TokenKind, usize)> = Vec::new();
    let mut open_levels = 0;
    let mut header_levels = 0;
    let mut dots = 0;
    let mut in_header = false;
    let mut line_start = true;
    for token in toml_parser::Source::new(text).lex() {
        let kind = token.kind();
        match kind {
            TokenKind::Dot => dots += 1,
            TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket => {
                if line_start && open.is_empty() && kind == TokenKind::LeftSquareBracket {
                    in_header = true;
                    header_levels = 0;
                }
                open.push((kind, dots + 1));
                open_levels += dots + 1;
                dots = 0;
            }
            TokenKind::RightSquareBracket | TokenKind::RightCurlyBracket => {
                if in_header {
                    header_levels = header_levels.max(open_levels + dots);
                }
                // A mismatched bracket stays open, so that malformed input cannot hide its depth.
                let opening = match kind {
                    TokenKind::RightSquareBracket => TokenKind::LeftSquareBracket,
                    _ => TokenKind::LeftCurlyBracket,
                };
                if let Some((_, levels)) = open.pop_if(|(open, _)| *open == opening) {
                    open_levels -= levels;
                }
                dots = 0;
            }
            TokenKind::Comma => dots = 0,
            TokenKind::Newline if open.is_empty() || in_header => {
                open.clear();
                (open_levels, dots, in_header) = (0, 0, false);
            }
            _ => {}
        }
        line_start = match kind {
            TokenKind::Newline => true,
            TokenKind::Whitespace => line_start,
            // The second bracket of `[[table]]` is part of the header.
            _ => false,
        };
        if header_levels + open_levels + dots > MAX_DEPTH {
            return Some(token.span().start());
        }
    }
    None
}
