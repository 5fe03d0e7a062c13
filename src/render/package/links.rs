//! Checks that the target of each link is a rendered file or a service file.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_settings::{Link, LinkKind, keys, truncate};
use kubesup_state::ServiceFile;

/// The maximum number of available files that an error lists. The rest are counted.
const MAX_LISTED_FILES: usize = 10;

/// Returns an error for each link whose target does not exist. This rejects the removal of a template that the program
/// reads through a link. The target of a live directory need not exist, but must not be a file.
pub fn check(
    links: &[Link],
    rendered: &BTreeMap<String, String>,
    service_files: &BTreeMap<String, ServiceFile>,
) -> Vec<String> {
    if links.is_empty() {
        return Vec::new();
    }
    let config = rendered.keys().filter(|path| path.starts_with("config/"));
    let service_files = service_files.keys().map(|name| format!("files/{name}"));
    let all: BTreeSet<String> = config.cloned().chain(service_files).collect();
    let error = |link: &Link| {
        let is_file = all.contains(&link.target);
        let mut following = all.range(format!("{}/", link.target)..);
        let is_directory = following.next().is_some_and(|path| link.covers(path));
        match link.kind {
            LinkKind::Single if !is_file && !is_directory => Some(dangling(link, &all)),
            LinkKind::Directory if is_file => Some(format!(
                "cannot link {}: {} is a file, not a directory; remove the slash after it in kubesup.dev/link",
                link.path.display(),
                short_name(&link.target)
            )),
            LinkKind::Single | LinkKind::Directory => None,
        }
    };
    links.iter().filter_map(error).collect()
}

/// Returns a path in the service directory as the `link` setting usually has it.
fn short_name(path: &str) -> &str {
    path.strip_prefix("config/").unwrap_or(path)
}

fn dangling(link: &Link, all: &BTreeSet<String>) -> String {
    let (target, names) = (
        short_name(&link.target),
        all.iter().map(|it| short_name(it)),
    );
    let hint = keys::hint(target, names.clone());
    let suggestion = if !hint.is_empty() {
        hint
    } else if all.is_empty() {
        "; no files are available".to_owned()
    } else {
        let files = truncate::list(names.map(str::to_owned), MAX_LISTED_FILES);
        format!("; available files: {files}")
    };
    format!(
        "cannot link {}: the file {target} does not exist{suggestion}; fix kubesup.dev/link or restore the file",
        link.path.display()
    )
}

#[cfg(test)]
mod tests {
    use kubesup_state::Sensitivity;

    use super::*;

    #[test]
    fn dangling_link_error_suggests_existing_file() {
        let rendered = ["config/app.conf", "config/conf.d/a", "hooks/run"];
        let rendered = rendered.map(|path| (path.to_owned(), String::new())).into();
        let file = ServiceFile {
            origin: kubesup_state::ObjectKey::new("ConfigMap shop/files", "ca.pem"),
            sensitivity: Sensitivity::Public,
            directory: String::new(),
            content: "".into(),
        };
        let service_files = BTreeMap::from([("ca.pem".to_owned(), file)]);
        let check = |text: &str| {
            let links = Link::parse(text).expect(text);
            super::check(&links, &rendered, &service_files)
        };
        let good = "app.conf=/a,config/app.conf=/b,conf.d=/c,files/ca.pem=/d";
        assert_eq!(check(good), [""; 0]);
        assert_eq!(
            check("app.cnf=/etc/app.conf"),
            [
                "cannot link /etc/app.conf: the file app.cnf does not exist; did you mean app.conf?; fix \
                 kubesup.dev/link or restore the file"
            ]
        );
        assert_eq!(check("ca.pem=/a,conf=/b,hooks/run=/c").len(), 3);
        assert_eq!(check("conf.d/=/a,files/=/b,files/absent/=/c"), [""; 0]);
        assert_eq!(
            check("files/ca.pem/=/a"),
            [
                "cannot link /a: files/ca.pem is a file, not a directory; remove the slash after it in \
                 kubesup.dev/link"
            ]
        );
    }
}
