//! Distinguishes ConfigMap and Secret keys that contain whole files from configuration documents and dotted keys with
//! scalar values.

/// Extensions of configuration documents.
const DOCUMENT_EXTENSIONS: [&str; 4] = ["json", "toml", "yaml", "yml"];

/// Extensions that identify a file even if it has a single line. `.env`, `.log` and `.key` are excluded, because dotted
/// configuration keys can end with them.
const FILE_EXTENSIONS: [&str; 20] = [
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

/// Returns whether an entry is a file, based on its extension in any letter case, or on multiline or binary content.
pub fn is_file(key: &str, content: &[u8]) -> bool {
    let extension = key
        .rsplit_once('.')
        .map(|(_, extension)| extension.to_ascii_lowercase());
    match extension.as_deref() {
        Some(extension) if DOCUMENT_EXTENSIONS.contains(&extension) => false,
        Some(extension) if FILE_EXTENSIONS.contains(&extension) => true,
        _ => str::from_utf8(content).map_or(true, |text| text.trim_end().contains(['\n', '\r'])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_files_by_extension_line_count_or_encoding() {
        for (key, content) in [
            ("nginx.conf", &b"a\nb\n"[..]),
            ("application.properties", b"a=b"),
            ("my.cnf", b""),
            ("app.INI", b"a=b"),
            ("Caddyfile", b":80\nrespond ok\n"),
            ("tls.key", b"-----BEGIN\r\n-----END\r\n"),
            ("logo", b"\x89PNG\xff"),
        ] {
            assert!(is_file(key, content), "{key}");
        }
        for (key, content) in [
            ("app.toml", &b"a = 1\nb = 2\n"[..]),
            ("prometheus.yml", b"a: 1\nb: 2\n"),
            ("values.YAML", b"a: 1\nb: 2\n"),
            ("server.port", b"8080\n"),
            ("greeting", b"hello\r\n"),
            ("app.env", b"production"),
        ] {
            assert!(!is_file(key, content), "{key}");
        }
    }
}
