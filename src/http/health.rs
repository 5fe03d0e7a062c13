//! Serves `…/health`: the status and output of the last health check. Rereads the hook's log files only when they
//! change.

use std::fs::{File, Metadata};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use axum::body::Bytes;
use http::StatusCode;
use kubesup_common::truncate::ELLIPSIS;
use kubesup_lifecycle::status::Health;
use kubesup_render::package::redaction::Secrets;
use kubesup_service::snapshot::{CurrentConfig, Snapshot};
use rustix::fs::{Mode, OFlags};
use serde::Serialize;

use super::reply::{self, HttpResponse, json};
use super::response_cache::CachedResponse;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "HealthOutput"))]
pub(super) struct Body {
    status: &'static str,
    stdout: String,
    stderr: String,
}

/// The cache key of a health response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HealthKey {
    status: &'static str,
    logs: [Option<Stamp>; 2],
}

/// The inode, size and modification time of a file.
type Stamp = (u64, u64, i64, i64);

pub(super) fn response(snapshot: &Snapshot, cache: &mut CachedResponse<HealthKey>) -> HttpResponse {
    let (status, code) = match snapshot.status.health {
        Health::Ok => ("OK", StatusCode::OK),
        Health::Warning => ("WARNING", StatusCode::OK),
        Health::Critical => ("CRITICAL", StatusCode::SERVICE_UNAVAILABLE),
        Health::Unknown => ("UNKNOWN", StatusCode::INTERNAL_SERVER_ERROR),
    };
    let logs = ["stdout", "stderr"].map(|stream| {
        let service = snapshot.service.as_ref();
        let service = service.filter(|_| !snapshot.has_previous_logs)?;
        let name = format!("logs/health-check.{stream}.log");
        Some(service.paths.svc.join(name))
    });
    let key = HealthKey {
        status,
        logs: logs.each_ref().map(|path| stamp(path.as_deref()?)),
    };
    let body = cache.get(
        |cached_key| *cached_key == key,
        || {
            let body = build(status, &logs, &secrets(snapshot));
            (key.clone(), body)
        },
    );
    reply::with(code, reply::JSON, body)
}

/// Returns the secret values to redact from the hook's output.
fn secrets(snapshot: &Snapshot) -> Secrets {
    let service = snapshot.service.as_deref();
    let mut secrets = service.map(CurrentConfig::secrets).unwrap_or_default();
    secrets.join(&snapshot.recent_secrets);
    secrets
}

fn build(status: &'static str, logs: &[Option<PathBuf>; 2], secrets: &Secrets) -> Bytes {
    let [stdout, stderr] = logs.each_ref().map(|path| {
        let end = path.as_deref().map(read_tail).and_then(Result::ok);
        let end = end.unwrap_or_default();
        if secrets.is_empty() {
            return end;
        }
        secrets.scrub(end.split('\n')).join("\n")
    });
    json(&Body {
        status,
        stdout,
        stderr,
    })
}

fn stamp(path: &Path) -> Option<Stamp> {
    let metadata: Metadata = std::fs::metadata(path).ok()?;
    let (inode, length) = (metadata.ino(), metadata.len());
    Some((inode, length, metadata.mtime(), metadata.mtime_nsec()))
}

/// Maximum number of bytes of the health check's stdout, and of its stderr, that `…/health` returns.
///
/// Rationale: the last lines are the most useful, and the log file has the full output.
/// At the limit: the start of the output is replaced with `…`.
const MAX_LOG_BYTES: u64 = 64 * 1024;

fn read_tail(path: &Path) -> io::Result<String> {
    // `NONBLOCK` avoids hanging on a FIFO. `NOFOLLOW` stops a user who can write to the log directory from exposing
    // other files through a symlink.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Ok(String::new());
    }
    let length = metadata.len();
    file.seek(SeekFrom::Start(length.saturating_sub(MAX_LOG_BYTES)))?;
    let mut bytes = Vec::from(if length > MAX_LOG_BYTES { ELLIPSIS } else { "" });
    file.take(MAX_LOG_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_log_is_truncated_to_tail() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("log");
        let length = usize::try_from(MAX_LOG_BYTES).expect("a size");
        let mut text = "x".repeat(length);
        text.push_str("the end");
        std::fs::write(&path, text).expect("a file");
        let end = read_tail(&path).expect("the log tail");
        let end = end.strip_prefix(ELLIPSIS).expect("a truncation marker");
        assert_eq!((end.len(), end.ends_with("xthe end")), (length, true));
    }
}
