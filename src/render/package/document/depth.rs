//! Owns how deep a TOML or YAML text nests, found before anything parses it: a parser that recurses would overflow the stack, or take
//! minutes. Never builds a value.

use toml_parser::lexer::TokenKind;

use super::node::MAX_DEPTH;

/// How many brackets may stand open in a YAML text, wherever they are: in text and comments they need not match, so
/// that this is far above [`MAX_DEPTH`].
///
/// Limit: brackets in text and comments need not match.
/// At it: the document is refused before it is parsed.
pub(super) const MAX_OPEN: usize = 1000;

/// Where a YAML text has too many open brackets. The scanner below takes time by depth for each token, minutes for a
/// megabyte of brackets, before the depth of the document is known to anyone.
pub(super) fn crowded(text: &str) -> Option<usize> {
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

/// Where a TOML text nests deeper than [`MAX_DEPTH`], found from its tokens alone. The parser bounds brackets and
/// dotted keys each, but not their product, which is enough to overflow the stack when the tree is dropped.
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
                // A bracket that does not match stays open: rather refuse a broken text than let it nest unseen.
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
            // The second bracket of `[[table]]` is within the header.
            _ => false,
        };
        if header_levels + open_levels + dots > MAX_DEPTH {
            return Some(token.span().start());
        }
    }
    None
}
