//! Writes all files of a project, or none.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::StartError;

/// Creates the files, given as relative paths with their content. Fails if a file exists, and then removes everything
/// that it has created.
pub fn create(directory: &Path, files: &[(String, Vec<u8>)]) -> Result<(), StartError> {
    let mut created = Vec::new();
    for (path, content) in files {
        let path = directory.join(path);
        if let Err(error) = create_file(&path, content, &mut created) {
            for path in created.iter().rev() {
                // The first error is the one to fix.
                let _ = fs::remove_file(path).or_else(|_| fs::remove_dir(path));
            }
            return Err(StartError::Problems(vec![format!(
                "cannot create {}: {error}; choose a new directory in a writable location",
                path.display()
            )]));
        }
    }
    Ok(())
}

fn create_file(path: &Path, content: &[u8], created: &mut Vec<PathBuf>) -> io::Result<()> {
    let parents: Vec<_> = path.ancestors().skip(1).collect();
    for parent in parents.into_iter().rev() {
        if !parent.as_os_str().is_empty() && !parent.exists() {
            fs::create_dir(parent)?;
            created.push(parent.to_owned());
        }
    }
    let mut file = File::create_new(path)?;
    created.push(path.to_owned());
    file.write_all(content)
}
