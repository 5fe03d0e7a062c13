//! Defines the rules of `kubesup check`. Rule ids are stable, so CI pipelines can rely on them.

use serde::{Serialize, Serializer};

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The configuration does not work.
    Error,
    /// The configuration works, but is probably a mistake.
    Warning,
    /// A part of the input was not checked.
    Note,
}

impl Severity {
    /// All severities, most severe first.
    pub(crate) const ALL: [Severity; 3] = [Severity::Error, Severity::Warning, Severity::Note];

    /// Returns the name used in reports.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Note => "note",
        }
    }
}

macro_rules! rules {
    ($( $rule:ident $id:literal $severity:ident $about:literal; )*) => {
        /// A rule of `kubesup check`. Each rule has a fixed severity.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Rule { $( #[doc = $about] $rule, )* }

        impl Rule {
            /// All rules, in documentation order.
            pub const ALL: &'static [Rule] = &[ $( Rule::$rule, )* ];

            /// Returns the id, such as `probe-deadlock`. Released ids never change.
            pub fn id(self) -> &'static str { match self { $( Rule::$rule => $id, )* } }

            /// Returns the severity of a violation.
            pub fn severity(self) -> Severity { match self { $( Rule::$rule => Severity::$severity, )* } }

            /// Returns a single-sentence description of a violation.
            pub fn about(self) -> &'static str { match self { $( Rule::$rule => $about, )* } }
        }
    };
}

rules! {
    Usage "usage" Error "kubesup check has an invalid flag or settings file, or has neither -f nor -k";
    NoPod "no-pod" Error "The manifests have no Pod that uses kubesup, or the Pod or its container cannot be determined";
    NotChecked "not-checked" Note "A file was skipped, or an object or the package is not available to the check";
    // `kubesup run` reports the same problems.
    Manifest "manifest" Error "A manifest cannot be read or decoded";
    UnknownField "unknown-field" Warning "An object has a field that kubesup does not recognize, such as a typo or a field from a newer Kubernetes version";
    Setting "setting" Error "An annotation, a KUBESUP_ variable or a flag is unknown or has an invalid value";
    Dependency "dependency" Error "A required ConfigMap, Secret or Service does not exist, or an object has too many keys";
    Bind "bind" Warning "A bound Service does not exist or cannot satisfy the bind";
    InputIgnored "input-ignored" Warning "kubesup ignores a part of an object, such as a file that conflicts with another file";
    Package "package" Error "The package cannot be read, or contains a file that kubesup ignores, such as an unknown hook";
    Configuration "configuration" Error "kubesup would reject the configuration because of an invalid value, template or hook";
    RenderWarning "render-warning" Warning "The configuration renders with a warning, for example because a template prints an undefined value";
    // The Pod runs, but silently lacks a protection.
    MisplacedAnnotation "misplaced-annotation" Error "A setting is ignored because it is on the workload instead of the Pod template, is a label, has another \
     prefix or names an unknown container";
    NotEntrypoint "not-entrypoint" Warning "The Pod installs kubesup, but the container's command does not run it";
    UnlistedFile "unlisted-file" Warning "A project has a file in files/, config/ or hooks/ that its kustomization does not provide at that path";
    ChangedFile "changed-file" Warning "kustomize cannot copy a file of a `configMapGenerator` unchanged, because of a special character";
    RollbackSize "rollback-size" Error "The ConfigMaps of a canary rollout exceed the 1 MiB that the rollout state stores, so new Pods would start with a failed edit";
    ApplySize "apply-size" Warning "A watched ConfigMap is too large for `kubectl apply`, which would apply the other objects without it";
    UnlinkedFile "unlinked-file" Warning "A service file has no link although other files in its directory have one, so an edit of it succeeds without reaching the program";
    NoToken "no-token" Error "The container has no service account token that it can read, which kubesup needs to call the API server";
    ReadableToken "readable-token" Warning "A canary may run as root, and every user in its container or its fsGroup can read the token, so an unprivileged worker could choose the configuration of new Pods";
    HiddenToken "hidden-token" Warning "The service account has a Role for the program, but the program cannot read the token";
    ServiceSelector "service-selector" Error "The Pod's Service does not select the Pod, or selects only one role, so the members cannot discover each other";
    AlsoMounted "also-mounted" Warning "The container also mounts a watched ConfigMap or Secret, so the program can reload before the volume is updated";
    ShellCommand "shell-command" Warning "The reload is a signal, but the command is a shell script without `exec`, so the signal reaches the shell instead of the program";
    TemplateInCommand "template-in-command" Warning "The container's command, or the command of a setting, has a template expression, which kubesup does not render";
    CopyImage "copy-image" Warning "The init container that runs `kubesup copy` has another image than the program, which therefore gets the wrong files";
    FileModes "file-modes" Warning "A file-modes path matches no file, so the mode is not applied";
    Cache "cache" Warning "The directory in the cache setting is not on a volume, so a container restart deletes the cache";
    Checksum "checksum" Warning "The Pod template has a checksum annotation although kubesup reloads its ConfigMaps, so an edit replaces the Pods before kubesup can reject it";
    HashedName "hashed-name" Warning "A watched ConfigMap or Secret has a name with kustomize's hash, so the Role cannot cover both the old and the new Pods";
    ServiceUnset "service-unset" Warning "A workload has several replicas but no service setting, so all replicas restart together to apply a change";
    SingleReplica "single-replica" Warning "A Deployment has one replica and restarts its program after an edit, so each edit is an outage that a rolling update would avoid";
    LongDrain "long-drain" Warning "An edit restarts a program that has a long grace period, so each Pod is unavailable until its connections have ended";
    RestartLoop "restart-loop" Warning "A file depends on the Pod's own readiness and its change restarts the program, so each restart causes another";
    RolloutUnset "rollout-unset" Warning "A workload has several replicas, but neither a rollout state nor the rollout setting, so a bad edit reaches all replicas together";
    TooManyMembers "too-many-members" Warning "A workload or its autoscaler specifies more than 200 Pods, but a leader, min-members or a template needs the list of peers, so a canary rollout applies no edit";
    LargeGroupRole "large-group-role" Warning "A workload or its autoscaler specifies more than 200 Pods, but the Role lacks the permission for a large group, so a canary rollout applies no edit";
    WorkloadRole "workload-role" Warning "The Role for a canary rollout does not match the kind or the name of the workload, so an edit does not wait for a rolling update";
    RolloutNoHealthCheck "rollout-no-health-check" Warning "A canary rollout has no health check, so it detects a bad edit only if the program exits or rejects the edit";
    RolloutUnconfirmedReload "rollout-unconfirmed-reload" Warning "With the canary, the program does not confirm its reload, or a Habitat package does not reload a ConfigMap of files, so an edit that the program ignores can reach every Pod";
    Recipe "recipe" Warning "The image has a recipe, but the container reloads without that recipe's restart rules, error pattern or confirmation, so an edit can succeed without taking effect";
    LeaderHealthCheck "leader-health-check" Warning "A leader has no health check, or one that only tests a port, so it keeps the Lease if its program hangs";
    LeaderCheckSetting "leader-check-setting" Warning "A leader has the `check` setting, which cannot test the leader's files on a follower";
    HostNetworkProbe "host-network-probe" Error "A Pod with `hostNetwork` has a probe on kubesup's port, where the kubesup of another Pod can respond";
    ReadinessProbeCheck "readiness-probe-check" Error "A readiness probe runs `kubesup probe` with a check of the program, which passes while kubesup restarts the program";
    // The Pod never starts.
    NotInstalled "not-installed" Error "No init container provides the kubesup executable";
    UnwritableLink "unwritable-link" Error "The path of a link is a mount point or in a read-only volume, or a linked directory is on a read-only root file system";
    LinkWithoutVolume "link-without-volume" Warning "kubesup may be unable to create a link outside a volume, because the root file system is read-only, or because the link is a directory and the container does not run as root";
    SecretOnDisk "secret-on-disk" Error "kubesup must write the content of a Secret, but its root directory is not an emptyDir with `medium: Memory`";
    HostNetworkSysctl "host-network-sysctl" Error "A Pod with `hostNetwork` sets a network sysctl, which Kubernetes rejects";
    ProbePort "probe-port" Warning "A probe requests kubesup's /readyz or /livez at another port, or requests a path of the program at kubesup's port";
    ProbeDeadlock "probe-deadlock" Error "A liveness or startup probe uses kubesup's /readyz, /services or /census, which fail while kubesup waits, so the kubelet kills the container";
    MinMembers "min-members" Error "The group can never reach min-members, for example because the StatefulSet uses `OrderedReady`";
}

impl Serialize for Rule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.id())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Write as _;

    use super::*;

    /// The markers around the generated table in the reference page.
    const MARKERS: (&str, &str) = ("<!-- rules -->\n", "<!-- end of rules -->\n");

    #[test]
    fn docs_list_every_rule() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/check.md");
        let page = std::fs::read_to_string(path).expect("the page");
        let (head, rest) = page.split_once(MARKERS.0).expect("start marker");
        let (table, tail) = rest.split_once(MARKERS.1).expect("end marker");
        let mut expected = "| Rule | Severity | Description |\n|---|---|---|\n".to_owned();
        for rule in Rule::ALL {
            let severity = rule.severity().name();
            writeln!(
                expected,
                "| `{}` | {severity} | {} |",
                rule.id(),
                rule.about()
            )
            .expect("writing to a String cannot fail");
        }
        if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
            let page = format!("{head}{}{expected}{}{tail}", MARKERS.0, MARKERS.1);
            std::fs::write(path, page).expect("the page is written");
            return;
        }
        assert_eq!(
            table, expected,
            "regenerate docs/reference/check.md with KUBESUP_WRITE_DOCS=1 cargo test rule::"
        );
    }

    #[test]
    fn ids_are_unique_and_kebab_case() {
        let ids: BTreeSet<&str> = Rule::ALL.iter().map(|rule| rule.id()).collect();
        assert_eq!(ids.len(), Rule::ALL.len());
        for id in ids {
            let plain = |c: char| c.is_ascii_lowercase() || c == '-';
            assert!(id.chars().all(plain), "{id}");
        }
    }
}
