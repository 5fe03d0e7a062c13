//! Owns the question which keys of a ConfigMap or Secret are whole files, and neither documents nor dotted keys with one scalar each.
//! Never says what becomes of them.

/// What ends in these is configuration itself.
const DOCUMENTS: [&str; 4] = ["json", "toml", "yaml", "yml"];

/// What ends in these is a file though it has one line: nobody calls a setting so. (`.env`, `.log` and `.key` may be settings.)
const FILES: [&str; 20] = [
    "cfg",
    "cnf",
    "conf",
    "crt",
    "csv",
    "hcl",
    "htm",
    "html",
    "ini",
    "lua",
    "pem",
    "properties",
    "py",
    "rules",
    "sh",
    "sql",
    "tmpl",
    "tpl",
    "txt",
    "xml",
];

/// Whether a key with this content is a file: by its name's ending, by several lines, or because it is no text.
pub fn is_file(key: &str, content: &[u8]) -> bool {
    let ending = key.rsplit_once('.').map(|(_, ending)| ending);
    match ending {
        Some(ending) if DOCUMENTS.contains(&ending) => false,
        Some(ending) if FILES.contains(&ending) => true,
        _ => str::from_utf8(content).map_or(true, |text| text.trim_end().contains(['\n', '\r'])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_known_by_their_ending_their_lines_or_their_bytes() {
        for (key, content) in [
            ("nginx.conf", &b"a\nb\n"[..]),
            ("application.properties", b"a=b"),
            ("my.cnf", b""),
            ("Caddyfile", b":80\nrespond ok\n"),
            ("tls.key", b"-----BEGIN\r\n-----END\r\n"),
            ("logo", b"\x89PNG\xff"),
        ] {
            assert!(is_file(key, content), "{key}");
        }
        for (key, content) in [
            ("app.toml", &b"a = 1\nb = 2\n"[..]),
            ("prometheus.yml", b"a: 1\nb: 2\n"),
            ("server.port", b"8080\n"),
            ("greeting", b"hello\r\n"),
            ("app.env", b"production"),
        ] {
            assert!(!is_file(key, content), "{key}");
        }
    }
}
