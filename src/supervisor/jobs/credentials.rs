//! Builds the `Authorization` header for the HTTP request of the `reconfigure` setting.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kubesup_os::files::{trust, watched_file};
use kubesup_settings::{Credentials, private};
use kubesup_state::Inputs;

use crate::blocking::Blocking;

/// Returns the header value. A service file comes from `inputs`, because the program could replace the copy on disk.
pub(super) async fn authorization(
    credentials: Credentials,
    inputs: Option<&Inputs>,
) -> Result<String, String> {
    let (name, read) = match credentials {
        Credentials::ServiceFile(name) => {
            let file = inputs.and_then(|inputs| inputs.files.get(&name));
            let text = file.map(|file| String::from_utf8_lossy(&file.content).into_owned());
            (format!("files/{name}"), Ok(text))
        }
        Credentials::File(path) => {
            let name = path.display().to_string();
            let read = move || {
                // The program receives the content, and may have dropped privileges itself.
                trust::check_root_only(&path).map_err(|shared| {
                    let shared = shared.display();
                    format!(
                        "a user other than root can modify {shared}, so mount the volume read-only"
                    )
                })?;
                watched_file::read(&path).map_err(|error| error.to_string())
            };
            let text = match Blocking::spawn("credentials", read).wait().await {
                Some(Ok(text)) => text,
                Some(Err(error)) => Err(error.to_string()),
                None => Ok(None),
            };
            (name, text)
        }
    };
    let text = read
        .and_then(|text| text.ok_or_else(|| "the file does not exist".to_owned()))
        .map_err(|cause| {
            // The cause can repeat the path, which could be a password by mistake.
            let details = private::mark(&format!("{name}: {cause}"));
            format!("cannot read credentials from {details}; check reconfigure-credentials")
        })?;
    let text = text.trim_end_matches(['\r', '\n']);
    // A bearer token cannot contain a colon (RFC 6750).
    Ok(if text.contains(':') {
        format!("Basic {}", STANDARD.encode(text))
    } else {
        format!("Bearer {text}")
    })
}
