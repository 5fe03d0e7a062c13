//! Provides the volumes of a Pod into which kubesup was injected, and updates them as the kubelet does.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::kubesup::{Builder, Kubesup};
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

/// The Pod `demo-0`, whose container `demo` mounts the ConfigMap `demo-config`.
pub struct InjectedPod {
    /// The directory of `--injected`.
    pub dir: TestDir,
    /// The ConfigMap.
    pub source: Volume,
    /// The description of the original container.
    pub container: Value,
    /// The Pod's annotations.
    pub annotations: Value,
}

impl InjectedPod {
    pub fn new(files: &[(&str, &[u8])], annotations: Value) -> InjectedPod {
        let (dir, source) = (TestDir::new(), Volume::new(files));
        symlink(source.path(), dir.path().join("source-0")).expect("a link");
        dir.write("pod/name", "demo-0")
            .write("pod/namespace", "default")
            .write("pod/uid", "1")
            .write("pod/labels", "");
        let mount =
            json!({"mountPath": dir.path().join("config"), "configMap": {"name": "demo-config"}});
        let container = json!({"name": "demo", "workload": "demo", "mounts": [mount]});
        InjectedPod {
            dir,
            source,
            container,
            annotations,
        }
    }

    /// Returns the path at which the program reads the ConfigMap's files.
    pub fn mount_path(&self) -> String {
        self.dir.path().join("config").display().to_string()
    }

    /// Returns the container as the API server has it after the injection.
    pub fn api_container(&self) -> Value {
        json!({
            "name": "demo", "image": "demo", "command": ["kubesup", "run", "--injected=/x"],
            "env": [{"name": "KUBESUP_INJECTION", "value": self.container.to_string()}],
        })
    }

    /// Prepares the first container.
    pub fn kubesup(&self) -> Builder {
        self.kubesup_in(tempfile::tempdir().expect("a root directory"))
    }

    /// Prepares a container with this root directory.
    pub fn kubesup_in(&self, root: TempDir) -> Builder {
        let entries = self.annotations.as_object().expect("an object").iter();
        let lines: Vec<_> = entries
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        self.dir.write("pod/annotations", &lines.join("\n"));
        let _first_container = fs::remove_file(self.mount_path());
        symlink(root.path().join("mount-0"), self.mount_path()).expect("a link");
        Kubesup::builder()
            .root(root)
            .env("KUBESUP_INJECTION", &self.container.to_string())
            .flag("--injected", &self.dir.path().display().to_string())
    }
}
