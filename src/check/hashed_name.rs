//! Finds watched objects whose names kustomize changes after each edit.

use kubesup_settings::keys::ANNOTATION_PREFIX;
use kubesup_state::References;

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (setting, kind, object) in References::of(target.settings).iter() {
        if without_hash(&object.name).is_some() {
            let text = format!(
                "{} {} has a hashed name, but a Role grants it by name, so the Pods of another release cannot read it",
                kind.name(),
                object.name
            );
            findings.push(
                Finding::new(Rule::HashedName, text)
                    .with_key(format!("{ANNOTATION_PREFIX}{}", setting.name()))
                    .with_suggestion(&[
                        "options: {disableNameSuffixHash: true}   # in its generator",
                    ]),
            );
        }
    }
    findings
}

/// Returns the rest of a name that ends in the hash of a kustomize generator, which has ten of these characters.
pub(crate) fn without_hash(name: &str) -> Option<&str> {
    let (rest, hash) = name.rsplit_once('-')?;
    (hash.len() == 10 && hash.chars().all(|c| "2456789bcdfghkmt".contains(c))).then_some(rest)
}
