//! Extracts fenced code blocks and commands from the Markdown files.

use std::fs;

use crate::support::repository;

/// A fenced code block.
#[derive(Debug, Clone)]
pub struct Block {
    /// The file path, such as `docs/tutorial.md`.
    pub file: String,
    /// The file and line, such as `docs/tutorial.md:17`.
    pub location: String,
    /// The language tag after the opening fence.
    pub language: String,
    pub text: String,
}

/// A shell command from the documentation.
#[derive(Debug, Clone)]
pub struct Command {
    pub file: String,
    pub location: String,
    /// The command on one line, without its comment.
    pub text: String,
}

/// The prefixes that identify an inline code span as a complete command.
const INLINE: &[&str] = &["curl ", "make ", "cargo ", "kind "];

/// Returns the Markdown files to test.
fn files() -> Vec<String> {
    let root = repository();
    let pages = [
        "README.md",
        "CONTRIBUTING.md",
        "tests/README.md",
        "tests/node/README.md",
        "tests/simulation/README.md",
    ];
    let mut files = Vec::from(pages.map(str::to_owned));
    let mut dirs = Vec::from(["docs", "examples"].map(str::to_owned));
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(root.join(&dir))
            .expect("a directory")
            .flatten()
        {
            let name = entry.file_name().into_string().expect("a name");
            let path = format!("{dir}/{name}");
            if entry.path().is_dir() {
                dirs.push(path);
            } else if entry.path().extension().is_some_and(|end| end == "md") {
                files.push(path);
            }
        }
    }
    files.sort();
    files
}

fn lines(file: &str) -> Vec<String> {
    let text = fs::read_to_string(repository().join(file));
    let text = text.expect("a file");
    text.lines().map(str::to_owned).collect()
}

/// Returns the fenced blocks of all files.
pub fn blocks() -> Vec<Block> {
    files().iter().flat_map(|file| blocks_of(file)).collect()
}

fn blocks_of(file: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut open: Option<(usize, Block)> = None;
    for (index, line) in lines(file).into_iter().enumerate() {
        let indent = line.len() - line.trim_start().len();
        let fence = line.trim_start().strip_prefix("```");
        match (&mut open, fence) {
            (None, Some(language)) => {
                let block = Block {
                    file: file.to_owned(),
                    location: format!("{file}:{}", index + 1),
                    language: language.trim().to_owned(),
                    text: String::new(),
                };
                open = Some((indent, block));
            }
            (Some(_), Some(_)) => blocks.extend(open.take().map(|(_, block)| block)),
            (Some((indent, block)), None) => {
                // A block in a list has the same indentation as its fence.
                block.text.push_str(line.get(*indent..).unwrap_or_default());
                block.text.push('\n');
            }
            (None, None) => {}
        }
    }
    assert!(open.is_none(), "{file}: unterminated code block");
    blocks
}

/// Returns all commands from `sh` blocks, from `$` lines in `console` blocks, and from inline code.
pub fn commands() -> Vec<Command> {
    files().iter().flat_map(|file| commands_of(file)).collect()
}

fn commands_of(file: &str) -> Vec<Command> {
    let blocks = blocks_of(file).into_iter().flat_map(|block| {
        let text = block.text.replace("\\\n", " ");
        let lines: Vec<String> = text
            .lines()
            .filter_map(|line| match &*block.language {
                "sh" => Some(line.to_owned()),
                "console" => line.strip_prefix("$ ").map(str::to_owned),
                _ => None,
            })
            .collect();
        lines
            .into_iter()
            .map(move |line| (block.location.clone(), line))
    });
    let mut is_block = false;
    let mut inline = Vec::new();
    for (index, line) in lines(file).iter().enumerate() {
        if line.trim_start().starts_with("```") {
            is_block = !is_block;
        } else if !is_block {
            let spans = line.split('`').skip(1).step_by(2);
            let spans = spans.filter(|span| INLINE.iter().any(|start| span.starts_with(start)));
            inline.extend(spans.map(|span| (format!("{file}:{}", index + 1), span.to_owned())));
        }
    }
    let all = blocks.chain(inline).map(|(location, line)| Command {
        file: file.to_owned(),
        location,
        text: without_comment(&line).to_owned(),
    });
    all.filter(|command| !command.text.is_empty()).collect()
}

/// Removes a trailing shell comment, which starts with an unquoted `#` at the beginning of a word.
fn without_comment(line: &str) -> &str {
    let mut quote = None;
    let mut before = ' ';
    for (index, character) in line.char_indices() {
        match quote {
            Some(open) if character == open => quote = None,
            None if character == '#' && before == ' ' => {
                return line.get(..index).unwrap_or_default().trim();
            }
            None if character == '\'' || character == '"' => quote = Some(character),
            _ => {}
        }
        before = character;
    }
    line.trim()
}

#[test]
fn strips_only_unquoted_comments() {
    assert_eq!(without_comment("curl a  # it's b"), "curl a");
    assert_eq!(without_comment("grep '# a' b#c"), "grep '# a' b#c");
    assert_eq!(without_comment("# all of it"), "");
}
