//! Checks the container images without a container runtime.
//!
//! The test reads the archives from `release/images.sh` and simulates the Dockerfiles. Every `COPY` source must exist, and
//! every container in the manifests must find its program in its image.
#![expect(
    clippy::disallowed_methods,
    reason = "the scripts are the test's children, not children of kubesup"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize as _;
use serde_json::Value;

use super::rules::{BlockKind, Mode, files, known_commands};
use super::workdir::Workdir;
use crate::support::repository;

/// The absolute paths of the files in an image.
type Files = BTreeSet<String>;

fn checkout(path: &str) -> PathBuf {
    repository().join(path)
}

fn output(command: &mut Command) -> Vec<u8> {
    let output = command.output().expect("the command starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    output.stdout
}

/// Runs the `make image` script with stub binaries. Returns the image name and the files of each archive.
fn build_archives() -> BTreeMap<String, (String, Files)> {
    let dir = tempfile::tempdir().expect("a directory");
    let program = |path: &str| {
        let file = dir.path().join(path);
        fs::create_dir_all(file.parent().expect("a parent directory")).expect("a directory");
        fs::write(&file, "#!/bin/sh\n").expect("a file");
        fs::set_permissions(file, Permissions::from_mode(0o755)).expect("a mode");
    };
    program("release/kubesup");
    program("release/examples/demo");
    program("bin/busybox");
    let path = std::env::var("PATH").unwrap_or_default();
    let out = dir.path().join("out");
    output(
        Command::new(checkout("release/images.sh"))
            .args([&dir.path().join("release"), &out])
            .env(
                "PATH",
                format!("{}:{path}", dir.path().join("bin").display()),
            ),
    );
    let archives = fs::read_dir(&out).expect("the archives").flatten();
    let archives =
        archives.filter(|entry| entry.path().extension().is_some_and(|end| end == "tar"));
    let read = |archive: &Path| {
        let tar = |options: &str, name: &str| {
            output(Command::new("tar").arg(options).arg(archive).arg(name))
        };
        let manifest: Value = serde_json::from_slice(&tar("-xOf", "manifest.json")).expect("JSON");
        let text = |value: &Value| value.as_str().expect("a string").to_owned();
        let name = text(&manifest[0]["RepoTags"][0]);
        let layer = dir.path().join("layer");
        fs::write(&layer, tar("-xOf", &text(&manifest[0]["Layers"][0]))).expect("a file");
        let list = output(Command::new("tar").arg("-tzf").arg(&layer));
        let list = String::from_utf8(list).expect("UTF-8 output");
        let files = list.lines().filter_map(|line| line.strip_prefix('.'));
        // Use the short image name.
        let name = name.trim_start_matches("docker.io/library/");
        (name.to_owned(), files.map(str::to_owned).collect())
    };
    archives
        .map(|entry| {
            let name = entry.file_name().into_string().expect("a name");
            (format!("target/image/{name}"), read(&entry.path()))
        })
        .collect()
}

/// A stage of a Dockerfile.
#[derive(Debug, Default, Clone)]
struct Stage {
    name: String,
    files: Files,
    /// The `RUN` instructions of the stage. The files that they create are unknown.
    run_commands: String,
    entrypoint: Option<String>,
}

/// Simulates a Dockerfile up to the end of the target stage, which defaults to the last stage.
fn build(file: &Path, dir: &Path, target: Option<&str>, images: &BTreeMap<String, Files>) -> Stage {
    let text = fs::read_to_string(file).expect("a Dockerfile");
    let text: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    let text = text.join("\n").replace("\\\n", " ");
    let mut stages: Vec<Stage> = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let place = format!("{}: {line}", file.display());
        // An argument before the first stage can only name a base image.
        if words[0] == "ARG" && stages.is_empty() {
            continue;
        }
        if words[0] == "FROM" {
            if target.is_some() && stages.last().map(|stage| &*stage.name) == target {
                break;
            }
            let name = words.get(3).copied().unwrap_or_default().to_owned();
            // A kubesup base image must use a name that `make image` produces.
            let is_kubesup_image = words[1].starts_with("kubesup");
            assert!(
                !is_kubesup_image || images.contains_key(words[1]),
                "{place}: available images: {:?}",
                images.keys()
            );
            let files = images.get(words[1]).cloned().unwrap_or_default();
            stages.push(Stage {
                name,
                files,
                ..Stage::default()
            });
            continue;
        }
        let (stage, before) = stages.split_last_mut().expect("a FROM");
        match words[0] {
            "RUN" => stage.run_commands.push_str(line),
            "COPY" => copy(&words, dir, stage, before, &place),
            "ENTRYPOINT" => {
                let words: Vec<String> =
                    serde_json::from_str(&line["ENTRYPOINT".len()..]).expect(&place);
                stage.entrypoint = words.first().cloned();
            }
            "ENV" | "USER" | "WORKDIR" => {}
            _ => panic!("{place}: unsupported instruction {}", words[0]),
        }
    }
    let built = stages.pop().expect("a stage");
    assert!(
        target.is_none_or(|target| built.name == target),
        "{}: no stage {target:?}",
        file.display()
    );
    built
}

fn copy(words: &[&str], dir: &Path, stage: &mut Stage, before: &[Stage], place: &str) {
    let from = words.iter().find_map(|word| word.strip_prefix("--from="));
    let paths = words[1..].iter().filter(|word| !word.starts_with("--"));
    let paths: Vec<&str> = paths.copied().collect();
    let (to, sources) = paths.split_last().expect(place);
    for source in sources {
        let name = source.rsplit('/').next().expect("a name");
        // A destination that ends in a slash is a directory.
        let target = if to.ends_with('/') {
            format!("{to}{name}")
        } else {
            (*to).to_owned()
        };
        let Some(from) = from else {
            let path = dir.join(source);
            assert!(
                path.exists(),
                "{place}: {source} is not in {}",
                dir.display()
            );
            // For a directory, `COPY` copies the contents. The whole checkout (`.`) is copied only for building.
            let target = if path.is_dir() {
                to.trim_end_matches('/')
            } else {
                &target
            };
            if *source != "." {
                let nested = files_under(&path)
                    .into_iter()
                    .map(|file| format!("{target}{file}"));
                stage.files.extend(nested);
            }
            continue;
        };
        let other = before.iter().find(|stage| stage.name == from);
        let other = other.unwrap_or_else(|| panic!("{place}: unknown stage {from}"));
        let exists =
            other.files.contains(*source) || other.run_commands.contains(&format!("/{name}"));
        assert!(exists, "{place}: {source} is not in {:?}", other.files);
        stage.files.insert(target);
    }
}

/// Returns the relative paths of the files under a directory, each with a leading slash. For a file, returns one empty
/// path.
fn files_under(path: &Path) -> Vec<String> {
    if path.is_file() {
        return vec![String::new()];
    }
    let entries = fs::read_dir(path).expect("a directory").flatten();
    let nested = entries.flat_map(|entry| {
        let name = entry.file_name().into_string().expect("a name");
        let files = files_under(&entry.path()).into_iter();
        files
            .map(move |file| format!("/{name}{file}"))
            .collect::<Vec<_>>()
    });
    nested.collect()
}

/// Returns all images that `make image` and the documented `docker` commands build.
fn images() -> BTreeMap<String, Files> {
    let archives = build_archives();
    let mut images: BTreeMap<String, Files> = archives.values().cloned().collect();
    let place = Workdir::new();
    for (command, _) in known_commands()
        .iter()
        .filter(|(_, how)| *how == Mode::BuildImage)
    {
        let words = place.words(&command.text);
        let after = |flag: &str| {
            let at = words.iter().position(|word| word == flag);
            at.and_then(|at| words.get(at + 1)).map(String::as_str)
        };
        if words[1] == "load" {
            let archive = after("--input").expect(&command.location);
            assert!(
                archives.contains_key(archive),
                "{}: available archives: {:?}",
                command.location,
                archives.keys()
            );
            continue;
        }
        let dir = checkout(words.last().expect("a build context"));
        let stage = build(&dir.join("Dockerfile"), &dir, after("--target"), &images);
        let entrypoint = stage.entrypoint.as_deref().expect("an entrypoint");
        let exists = stage
            .files
            .iter()
            .any(|file| file == entrypoint || file.ends_with(&format!("bin/{entrypoint}")));
        assert!(
            exists,
            "{}: {entrypoint} is not in {:?}",
            command.location, stage.files
        );
        images.insert(after("--tag").expect("a name").to_owned(), stage.files);
    }
    images
}

/// Returns whether the container's program is on a volume, where an init container installs it.
fn runs_from_volume(container: &Value) -> bool {
    let program = container["command"][0].as_str().unwrap_or_default();
    let mounts = container["volumeMounts"].as_array().into_iter().flatten();
    let mut paths = mounts.filter_map(|mount| mount["mountPath"].as_str());
    paths.any(|path| {
        program
            .strip_prefix(path)
            .is_some_and(|rest| rest.starts_with('/'))
    })
}

/// Returns the `containers` or `initContainers` of the workloads in a manifest.
fn containers(text: &str, field: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(text);
    let documents = documents.map(|document| Value::deserialize(document).expect("YAML"));
    let pods = documents.map(|object| object["spec"]["template"]["spec"][field].clone());
    pods.flat_map(|containers| containers.as_array().cloned().unwrap_or_default())
        .collect()
}

/// Returns the files of an image, and panics if the image is never built. An untagged name also matches `:latest`,
/// which is how `make image` tags the demo.
fn image_files<'a>(images: &'a BTreeMap<String, Files>, place: &str, image: &str) -> &'a Files {
    let files = images
        .get(image)
        .or_else(|| images.get(&format!("{image}:latest")));
    files.unwrap_or_else(|| panic!("{place}: no documented command builds the image {image}"))
}

/// Returns the kubesup images that a Kustomize component or the chart references.
fn named(text: &str) -> Vec<&str> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let pairs = words.windows(2);
    let images =
        pairs.filter(|pair| pair[0].ends_with("image:") || pair[0].ends_with("reference:"));
    let images = images.map(|pair| pair[1].trim_matches(['\'', '"', ',', '}']));
    images
        .filter(|image| image.starts_with("kubesup"))
        .collect()
}

#[test]
#[ignore = "needs bash and tar: run make test"]
fn documented_images_contain_required_files() {
    let images = images();
    let mut shown: Vec<(String, String)> = Vec::new();
    for example in ["demo", "nginx", "haproxy", "redis", "etcd", "blackbox"] {
        for file in ["stateful-set.yaml", "deployment.yaml", "exporter.yaml"] {
            let path = format!("examples/{example}/{file}");
            let text = fs::read_to_string(checkout(&path));
            shown.extend(text.map(|text| (path, text)));
        }
    }
    let blocks = files(BlockKind::Manifest).into_iter();
    shown.extend(blocks.map(|block| (block.location, block.text)));
    for (place, text) in shown {
        for container in containers(&text, "initContainers") {
            let image = container["image"].as_str().expect("an image");
            let files = image_files(&images, &place, image);
            assert!(files.contains("/bin/kubesup"), "{place}: {files:?}");
        }
        for container in containers(&text, "containers") {
            let image = container["image"].as_str().expect("an image");
            if runs_from_volume(&container) {
                // This is an unmodified third-party image.
                continue;
            }
            let files = image_files(&images, &place, image);
            if let Some(program) = container["command"][0].as_str() {
                assert!(
                    files.contains(program),
                    "{place}: {program} is not in {image}"
                );
            }
            let arguments = container["args"].as_array().expect("arguments");
            if arguments[0] == "rollout" {
                assert!(files.contains("/bin/kubesup"), "{place}: {files:?}");
                continue;
            }
            let package = arguments.iter().position(|word| word == "--package");
            let package = package.and_then(|at| arguments.get(at + 1)?.as_str());
            let package = package.expect("a package");
            let dir = checkout(&format!("examples{package}"));
            // The image must contain all package files, excluding manifests, documentation and sources.
            let is_excluded = |file: &String| {
                let ends = [".yaml", ".md", ".rs", "Dockerfile"];
                ends.iter().any(|end| file.ends_with(end))
            };
            for file in files_under(&dir)
                .into_iter()
                .filter(|file| !is_excluded(file))
            {
                let file = format!("{package}{file}");
                assert!(
                    files.contains(&file),
                    "{place}: {file} is not in {image}: {files:?}"
                );
            }
        }
    }
    for path in [
        "manifests/components/init-container/kustomization.yaml",
        "manifests/helm/values.yaml",
    ] {
        let text = fs::read_to_string(checkout(path)).expect(path);
        let named = named(&text);
        assert!(!named.is_empty(), "{path} names no image");
        for image in named {
            image_files(&images, path, image);
        }
    }
}
