//! Detects the CPU architecture of an ELF executable.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Length of the ELF header up to and including the two-byte machine field.
const HEADER_BYTES: usize = 20;

/// Returns the architecture of this node, as a value of the `kubernetes.io/arch` label.
pub(super) fn host() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        other => other,
    }
}

/// Returns the architecture of an executable as a `kubernetes.io/arch` value, or `None` for non-ELF files and unknown
/// architectures.
pub(super) fn of(program: &Path) -> Option<&'static str> {
    let mut header = [0; HEADER_BYTES];
    let mut file = File::open(program).ok()?;
    file.read_exact(&mut header).ok()?;
    from_header(header)
}

fn from_header(header: [u8; HEADER_BYTES]) -> Option<&'static str> {
    let [0x7f, b'E', b'L', b'F', _, order, .., first, second] = header else {
        return None;
    };
    let number = match order {
        1 => u16::from_le_bytes([first, second]),
        _ => u16::from_be_bytes([first, second]),
    };
    Some(match number {
        3 => "386",
        21 => "ppc64le",
        22 => "s390x",
        40 => "arm",
        62 => "amd64",
        183 => "arm64",
        243 => "riscv64",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_architecture_of_elf_files_only() {
        let own_program = std::env::current_exe().expect("a program");
        assert_eq!(of(&own_program), Some(host()));
        assert_eq!(of(Path::new("/etc/passwd")), None);
        assert_eq!(of(Path::new("/no/such/file")), None);
    }

    #[test]
    fn respects_elf_byte_order() {
        let header = |order, machine: [u8; 2]| {
            let mut header = [0; HEADER_BYTES];
            header[..6].copy_from_slice(&[0x7f, b'E', b'L', b'F', 2, order]);
            header[18..].copy_from_slice(&machine);
            header
        };
        assert_eq!(from_header(header(1, [183, 0])), Some("arm64"));
        assert_eq!(from_header(header(2, [0, 22])), Some("s390x"));
        assert_eq!(from_header(header(1, [0, 22])), None);
    }
}
