//! Fuzzes the cached state. The input gets a valid checksum, as if it came from a process with write access to the
//! cache.

use std::time::Duration;

use serde_json::json;

use kubesup_service::test_support::shell::Shell;
use kubesup_service::{Input, Remembered};
use kubesup_state::Kept;
use kubesup_state::test_support::{UID, sealed};

/// Checks that a damaged cache is rejected, and that kubesup can start with an intact one.
pub fn hold(input: &[u8]) {
    assert!(Kept::read(input, UID).is_err(), "input without a checksum must be rejected");
    let mut file = sealed(input);
    let kept = Kept::read(&file, UID);
    // Truncation or corruption at any position must be detected.
    let at = input.iter().map(|byte| usize::from(*byte)).sum::<usize>() % file.len();
    assert!(Kept::read(&file[..at], UID).is_err());
    file[at] ^= 1;
    assert!(Kept::read(&file, UID).is_err());
    let Ok(kept) = kept else { return };
    assert_eq!(kept.pod.metadata.uid.as_deref(), Some(UID));
    let mut again = Vec::new();
    kept.write(&mut again, u64::MAX).expect("the cache is written");
    let again = Kept::read(&again, UID).expect("the cache is valid");
    assert_eq!((&again.world, &again.pod), (&kept.world, &kept.pod));
    starts(kept);
}

/// Runs an offline start with this cache and then delivers live updates.
fn starts(kept: Kept) {
    let mut shell = Shell::new(&[]);
    shell.service.await_memory();
    let remembered = Remembered {
        kept: Some(kept),
        on_trial: None,
    };
    shell.tell(Input::Remembered(Box::new(remembered)));
    shell.pass(Duration::from_secs(30));
    shell.see_pod(json!({}));
    shell.see_config("b");
    shell.pass(Duration::from_secs(30));
}
