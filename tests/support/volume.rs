//! Provides a mounted volume, and updates it as the kubelet does.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::package::TestDir;

/// A ConfigMap or Secret volume.
pub struct Volume {
    pub dir: TestDir,
    version: u32,
}

impl Volume {
    pub fn new(files: &[(&str, &[u8])]) -> Volume {
        let dir = TestDir::new();
        let mut volume = Volume { dir, version: 0 };
        volume.update(files);
        volume
    }

    pub fn path(&self) -> String {
        self.dir.path().display().to_string()
    }

    /// Writes a new directory, swaps `..data`, links the new names and removes the previous directory.
    pub fn update(&mut self, files: &[(&str, &[u8])]) {
        let at = |name: &str| self.dir.path().join(name);
        let previous = at(&format!("..{}", self.version));
        self.version += 1;
        let next = format!("..{}", self.version);
        for (name, content) in files {
            let file = at(&next).join(name);
            fs::create_dir_all(file.parent().expect("a parent")).expect("a directory");
            fs::write(file, content).expect("a file");
        }
        symlink(&next, at("..data_tmp")).expect("a link");
        fs::rename(at("..data_tmp"), at("..data")).expect("a swap");
        for (name, _) in files {
            let first = name.split('/').next().expect("a name");
            let _exists = symlink(Path::new("..data").join(first), at(first));
        }
        let _first_version = fs::remove_dir_all(previous);
    }
}
