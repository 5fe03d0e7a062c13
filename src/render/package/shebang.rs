//! Parses the shebang line of a hook as the kernel does.
//!
//! This module does not check whether the interpreter exists.

/// The parsed shebang line of a hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shebang<'a> {
    /// The path of the interpreter.
    pub interpreter: &'a str,
    /// The rest of the line, which the kernel passes as a single argument.
    pub argument: Option<&'a str>,
}

/// The reason why a script cannot be executed, regardless of the installed interpreters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ShebangError {
    /// The script is empty.
    #[error("the hook is empty; remove its template, or start it with a line such as #!/bin/sh")]
    Empty,
    /// The script does not start with `#!`.
    #[error("the first line does not begin with #!; start the hook with a line such as #!/bin/sh")]
    None,
    /// Whitespace precedes the `#!`.
    #[error("whitespace precedes #!; remove the leading spaces and blank lines")]
    LeadingWhitespace,
    /// A byte order mark precedes the `#!`.
    #[error("a byte order mark precedes #!; save the hook as UTF-8 without BOM")]
    ByteOrderMark,
    /// The first line has a Windows line ending.
    #[error(
        r"the first line ends in \r, which the kernel treats as part of the interpreter name; save the hook with Unix line endings (LF)"
    )]
    CarriageReturn,
    /// No interpreter follows the `#!`.
    #[error("the first line has no interpreter after #!; use a line such as #!/bin/sh")]
    NoInterpreter,
    /// The interpreter path extends beyond the bytes that the kernel reads.
    #[error(
        "the first line is longer than the {LONGEST} bytes that the kernel reads; use a symbolic link with a \
         shorter path"
    )]
    TooLong,
}

/// The number of bytes of a shebang line that the kernel reads. The interpreter path must end within them.
///
/// This is the kernel's `BINPRM_BUF_SIZE`.
const LONGEST: usize = 256;

const BOM: char = '\u{feff}';

/// Parses the first line of a hook.
pub fn shebang(text: &str) -> Result<Shebang<'_>, ShebangError> {
    let Some(rest) = text.strip_prefix("#!") else {
        return Err(
            match text.trim_start_matches([BOM, ' ', '\t', '\r', '\n']) {
                "" => ShebangError::Empty,
                rest if !rest.starts_with("#!") => ShebangError::None,
                _ if text.starts_with(BOM) => ShebangError::ByteOrderMark,
                _ => ShebangError::LeadingWhitespace,
            },
        );
    };
    let line = rest.split('\n').next().unwrap_or_default();
    if line.ends_with('\r') {
        return Err(ShebangError::CarriageReturn);
    }
    let line = line.trim_matches([' ', '\t']);
    let (interpreter, argument) = match line.split_once([' ', '\t']) {
        Some((interpreter, argument)) => (interpreter, argument.trim_matches([' ', '\t'])),
        None => (line, ""),
    };
    if interpreter.is_empty() {
        return Err(ShebangError::NoInterpreter);
    }
    let end =
        text.len() - rest.len() + rest.find(interpreter).unwrap_or_default() + interpreter.len();
    if end >= LONGEST {
        return Err(ShebangError::TooLong);
    }
    Ok(Shebang {
        interpreter,
        argument: Some(argument).filter(|argument| !argument.is_empty()),
    })
}

impl<'a> Shebang<'a> {
    /// Returns the program that `env` looks up. Returns `None` if the interpreter is not `env` or the program cannot be
    /// determined.
    pub fn env_program(&self) -> Option<&'a str> {
        if self.interpreter.rsplit('/').next() != Some("env") {
            return None;
        }
        let argument = self.argument?;
        if !argument.starts_with('-') {
            // The kernel does not split the argument.
            return Some(argument).filter(|name| !name.contains('='));
        }
        let rest = argument
            .strip_prefix("-S")
            .or_else(|| argument.strip_prefix("--split-string="))?;
        let word = rest.split_whitespace().find(|word| !word.contains('='))?;
        // Only `env` can resolve quotes, escapes and variables.
        let plain = |c: char| c.is_ascii_alphanumeric() || "/._+-".contains(c);
        Some(word).filter(|word| word.chars().all(plain) && !word.starts_with('-'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_first_line_like_kernel() {
        let long = format!("#!/{}\n", "x".repeat(300));
        for (text, expected) in [
            ("#!/bin/sh\nexit\n", Ok(("/bin/sh", None))),
            ("#!/bin/sh", Ok(("/bin/sh", None))),
            ("#! \t/bin/sh -e  \r\n", Err(ShebangError::CarriageReturn)),
            ("#! \t/bin/bash -e -u \n", Ok(("/bin/bash", Some("-e -u")))),
            ("#!/bin/sh\nx\r\n", Ok(("/bin/sh", None))),
            ("#!/bin/sh\r\n", Err(ShebangError::CarriageReturn)),
            (
                "#!/usr/bin/env python3\r\n",
                Err(ShebangError::CarriageReturn),
            ),
            ("\u{feff}#!/bin/sh\n", Err(ShebangError::ByteOrderMark)),
            ("\n#!/bin/sh\n", Err(ShebangError::LeadingWhitespace)),
            ("  #!/bin/sh\n", Err(ShebangError::LeadingWhitespace)),
            ("echo x\n", Err(ShebangError::None)),
            ("# !/bin/sh\n", Err(ShebangError::None)),
            ("", Err(ShebangError::Empty)),
            (" \n\n", Err(ShebangError::Empty)),
            ("#!\n", Err(ShebangError::NoInterpreter)),
            ("#!  \n", Err(ShebangError::NoInterpreter)),
            (long.as_str(), Err(ShebangError::TooLong)),
        ] {
            let read = shebang(text);
            let read = read.map(|read| (read.interpreter, read.argument));
            assert_eq!(read, expected, "{text:?}");
        }
    }

    #[test]
    fn determines_env_program_when_possible() {
        for (line, name) in [
            ("#!/usr/bin/env bash", Some("bash")),
            ("#!/usr/bin/env bash -e", Some("bash -e")),
            ("#!/usr/bin/env -S bash -e", Some("bash")),
            ("#!/usr/bin/env -S A=b python3.12 -u", Some("python3.12")),
            ("#!/usr/bin/env -i bash", None),
            ("#!/usr/bin/env -S -i bash", None),
            ("#!/usr/bin/env -S ${SHELL}", None),
            ("#!/usr/bin/env A=b", None),
            ("#!/bin/bash -e", None),
        ] {
            assert_eq!(shebang(line).expect("a line").env_program(), name, "{line}");
        }
    }
}
