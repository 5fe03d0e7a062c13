//! Compares an image reference with the `images` of a recipe.

use kubesup_settings::glob;

/// The names of Docker Hub.
const DEFAULT_REGISTRIES: [&str; 3] = ["docker.io/", "index.docker.io/", "registry-1.docker.io/"];

/// Returns whether a reference has the repository of `REPOSITORY[:TAG]`, and a tag that matches the glob `TAG`.
pub(crate) fn matches(pattern: &str, reference: &str) -> bool {
    let (wanted, tags) = split(pattern);
    let (repository, tag) = split(reference);
    repository == wanted && tags.is_none_or(|tags| glob::matches(tags, tag.unwrap_or("latest")))
}

/// Returns the version with which the tag of a reference begins, as in `v1.26.0-alpine`.
pub(crate) fn version(reference: &str) -> Option<Vec<u32>> {
    let tag = split(reference).1?;
    parse_version(tag.trim_start_matches('v').split('-').next()?)
}

/// Returns the numbers of a version such as `1.25`, which compare in the order of the releases.
pub(crate) fn parse_version(text: &str) -> Option<Vec<u32>> {
    text.split('.').map(|part| part.parse().ok()).collect()
}

/// Returns the shortest form of the repository, and the tag.
fn split(reference: &str) -> (&str, Option<&str>) {
    let name = reference.split_once('@').map_or(reference, |it| it.0);
    let (repository, tag) = match name.rsplit_once(':') {
        // A colon before a slash starts the port of a registry.
        Some((repository, tag)) if !tag.contains('/') => (repository, Some(tag)),
        _ => (name, None),
    };
    let mut registries = DEFAULT_REGISTRIES.iter();
    let path = registries.find_map(|registry| repository.strip_prefix(registry));
    let path = path.unwrap_or(repository);
    let official = path.strip_prefix("library/").filter(|it| !it.contains('/'));
    (official.unwrap_or(path), tag)
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn repository_must_be_exact() {
        for (pattern, reference, expected) in [
            ("nginx", "nginx", true),
            ("nginx", "nginx:1.30-alpine", true),
            ("nginx", "library/nginx@sha256:ab", true),
            ("nginx", "docker.io/nginx:1@sha256:ab", true),
            ("nginx", "index.docker.io/library/nginx", true),
            ("docker.io/team/app", "team/app:1", true),
            ("host:5000/app", "host:5000/app:1", true),
            ("nginx", "bitnami/nginx", false),
            ("nginx", "nginx/agent", false),
            ("nginx", "nginx:5000/app", false),
            ("nginx", "mirror.test/library/nginx", false),
            ("team/app", "library/team/app", false),
            ("php:*fpm*", "php:8.4-fpm-alpine@sha256:ab", true),
            ("php:*fpm*", "php:8.4-apache", false),
            ("php:*fpm*", "php@sha256:ab", false),
        ] {
            assert_eq!(matches(pattern, reference), expected, "{reference}");
        }
    }
}
