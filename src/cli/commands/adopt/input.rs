//! Reads manifests, and runs `kubesup check` on the result of an adoption.

use std::collections::HashSet;
use std::path::PathBuf;

use kubesup_check::{Finding, Rule, Severity};
use kubesup_manifests::{Depth, Document, Files, LoadOptions, Piped, PodFilter};
use kubesup_render::package::problems::Problems;
use serde_json::Value;

use crate::StartError;
use crate::commands::check;

/// Manifests that kubectl can read.
pub(super) struct Input {
    pub(super) files: Files,
    pub(super) documents: Vec<Document>,
}

impl Input {
    /// Reads files, directories and pipes, and builds a kustomization file.
    pub(super) fn read(paths: Vec<PathBuf>, is_recursive: bool) -> Result<Input, StartError> {
        let piped =
            Piped::read(&paths).map_err(|error| StartError::Problems(vec![error.to_string()]))?;
        let depth = if is_recursive {
            Depth::Recursive
        } else {
            Depth::Flat
        };
        let options = LoadOptions {
            files: Files {
                paths,
                depth,
                piped,
            },
            pod_filter: PodFilter::default(),
        };
        let scanned = kubesup_manifests::scan(&options);
        if !scanned.errors.is_empty() {
            return Err(StartError::Problems(
                Problems::of(scanned.errors).into_lines(),
            ));
        }
        Ok(Input {
            files: options.files,
            documents: scanned.documents,
        })
    }

    pub(super) fn objects(&self) -> Vec<Value> {
        self.documents.iter().map(|it| it.value.clone()).collect()
    }
}

/// Fails if `kubesup check --strict` has a finding for the result, unless the `original` has it too.
pub(super) fn check_result(result: &Files, original: Option<&Files>) -> Result<(), StartError> {
    let mut findings = findings(result)?;
    findings.retain(|it| it.rule != Rule::UnknownField);
    if let Some(original) = original
        && !findings.is_empty()
    {
        let previous: HashSet<_> = self::findings(original)?.into_iter().collect();
        findings.retain(|it| !previous.contains(it));
    }
    let lines = findings.iter().flat_map(|finding| {
        let object = finding.object.as_deref().unwrap_or("the manifests");
        let key = finding.key.as_ref().map_or_default(|it| format!("{it}: "));
        let fixes = finding.suggestion.iter().map(|it| format!("  {it}"));
        std::iter::once(format!("cannot adopt {object}: {key}{}", finding.message)).chain(fixes)
    });
    let lines: Vec<_> = lines.collect();
    if lines.is_empty() {
        Ok(())
    } else {
        Err(StartError::Problems(lines))
    }
}

fn findings(files: &Files) -> Result<Vec<Finding>, StartError> {
    let all = check::findings(files)?
        .into_iter()
        .filter(|it| it.severity != Severity::Note);
    Ok(all.map(|it| Finding { file: None, ..it }).collect())
}
