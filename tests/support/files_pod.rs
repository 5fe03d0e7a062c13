//! Provides a Pod in local mode whose program reads one file of a ConfigMap, as the program of a chart does.

use serde_json::{Value, json};

use crate::kubesup::{Builder, Kubesup};
use crate::package::TestDir;

/// The manifests of the Pod `demo`, which lists the ConfigMap `demo-config` in `kubesup.dev/files`.
pub struct FilesPod {
    manifests: TestDir,
    /// The program's directory, `$DIR`. It has a link named `app` to the ConfigMap's file.
    pub dir: TestDir,
}

impl FilesPod {
    pub fn new(content: &str, mut annotations: Value) -> FilesPod {
        let (manifests, dir) = (TestDir::new(), TestDir::new());
        annotations["kubesup.dev/files"] = json!("demo-config");
        let object = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "demo", "annotations": annotations},
            "spec": {"containers": [{"name": "demo"}]},
        });
        manifests.write("pod.yaml", &object.to_string());
        let pod = FilesPod { manifests, dir };
        pod.edit(content);
        pod
    }

    /// Replaces the content of the file in the ConfigMap.
    pub fn edit(&self, content: &str) {
        let object = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": "demo-config"},
            "data": {"app": content},
        });
        self.manifests.write("config-map.yaml", &object.to_string());
    }

    /// Prepares a supervisor for this Pod.
    pub fn kubesup(&self) -> Builder {
        Kubesup::builder()
            .manifests(self.manifests.path())
            .flag(
                "--link",
                &format!("files/app={}/app", self.dir.path().display()),
            )
            .env("DIR", &self.dir.path().display().to_string())
    }
}
