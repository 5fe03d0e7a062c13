//! Defines the rules of `kubesup check`. Rule ids are stable, so CI pipelines can rely on them.

use serde::{Serialize, Serializer};

use super::Severity;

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
    Manifest "manifest" Error "A manifest cannot be read or decoded";
    NoPod "no-pod" Error "The manifests contain no Pod or workload";
    AmbiguousPod "ambiguous-pod" Error "None of the Pods uses kubesup, or the requested Pod does not exist";
    AmbiguousContainer "ambiguous-container" Error "The container that runs kubesup cannot be determined or does not exist";
    UnknownField "unknown-field" Warning "An object has a field that kubesup does not recognize, such as a typo or a field from a newer Kubernetes version";
    CommandLine "command-line" Error "The container's command and args are not a valid kubesup command line";
    NoProgram "no-program" Error "No command follows --, and the package specifies no program";
    UnknownVariable "unknown-variable" Error "A KUBESUP_ environment variable is not a known setting";
    UnknownAnnotation "unknown-annotation" Error "A kubesup.dev/ annotation is not a known setting, or names an unknown container";
    MisplacedAnnotation "misplaced-annotation" Error "A setting is ignored because it is on the workload instead of the Pod template, is a label, or has another \
     prefix";
    InvalidSetting "invalid-setting" Error "A setting has an invalid value";
    NotInjected "not-injected" Error "The policy cannot inject kubesup into a labeled Pod, or the Pod template lacks the label";
    MountNotUpdated "mount-not-updated" Warning "A labeled container mounts a ConfigMap with `subPath`, or has no mount that kubesup can update or watch";
    Checksum "checksum" Warning "A checksum annotation replaces the labeled Pods after each edit, or is removed without a canary rollout";
    CanaryObjects "canary-objects" Warning "A labeled workload has a canary rollout, but the manifests lack the output of kubesup rbac";
    CanaryNoDrain "canary-no-drain" Warning "A labeled container keeps its own readiness probe, so the canary cannot drain";
    NoService "no-service" Warning "A Service selects the Pod, but the service setting is unset, so the group contains only this Pod";
    UnusedRoleLabel "unused-role-label" Warning "role-label is set, but the topology is not leader";
    NoToken "no-token" Error "The container has no service account token, which kubesup needs to call the API server";
    UnknownGate "unknown-gate" Error "The Pod has a kubesup.dev/ readiness gate that kubesup never sets";
    ReadOnlyRoot "read-only-root" Error "kubesup's root directory is on a read-only file system or volume";
    Cache "cache" Warning "The cache directory is not on a volume, so a container restart deletes the cache";
    ProbeDeadlock "probe-deadlock" Error "A liveness or startup probe fails while kubesup waits for a dependency, so the kubelet kills the container";
    ProbeIneffective "probe-ineffective" Error "A readiness probe uses a path that returns 200 regardless of the program's state";
    ProbeUnreachable "probe-unreachable" Error "A probe targets a closed port, an unknown port name or an address that the kubelet cannot reach";
    ProbeScheme "probe-scheme" Error "A probe's scheme (HTTP or HTTPS) does not match the server, or the server requires a client certificate";
    ProbePort "probe-port" Warning "A probe targets a port that kubesup does not serve and the container does not declare";
    NoReadinessProbe "no-readiness-probe" Warning "The container has no readiness probe, so the Pod becomes ready before the program runs";
    GracePeriod "grace-period" Error "The grace period is shorter than the program's shutdown timeout and post-stop hook require";
    ShortDrain "short-drain" Warning "The grace period is too short for a complete drain, so kubesup shortens the drain";
    ProbeGrace "probe-grace" Warning "A probe overrides the Pod's grace period with too short a value";
    Package "package" Error "The package cannot be read or contains an invalid file";
    UnknownHook "unknown-hook" Error "A hook file does not have a valid hook name, such as run.sh";
    HookNotExecutable "hook-not-executable" Error "A hook cannot be executed because of a missing #! line, Windows line endings or a byte order mark";
    Template "template" Error "A template has a syntax error, such as an unclosed block";
    UnknownHelper "unknown-helper" Error "A template calls an unknown helper";
    DeprecatedPathSyntax "deprecated-path-syntax" Warning "A template uses the deprecated path syntax a[b], which has no effect";
    Configuration "configuration" Error "The configuration cannot be merged or violates the package's schema, or an environment variable is invalid";
    Rendering "rendering" Error "A template parses but fails to render";
    UndefinedValue "undefined-value" Warning "A template prints an undefined value, which renders as an empty string";
    FileModes "file-modes" Warning "A file-modes path matches no file, so the mode is not applied";
    FilesNotReloaded "files-not-reloaded" Warning "No hook or setting notifies the program when a service file, such as a certificate, changes";
    ObjectMissing "object-missing" Error "A required ConfigMap or Secret does not exist";
    AlsoMounted "also-mounted" Warning "The container also mounts a watched ConfigMap or Secret, so the program can reload before the volume is updated";
    LabelUnmatched "label-unmatched" Warning "A label selects no ConfigMap";
    FileConflict "file-conflict" Warning "Files from different objects have the same path, or a label-selected ConfigMap specifies an invalid directory";
    ServiceMissing "service-missing" Error "The Pod's Service does not exist";
    ServiceSelector "service-selector" Error "The Pod's Service does not select the Pod, or has the type `ExternalName`";
    ServiceNotHeadless "service-not-headless" Warning "The Pod's Service is not headless, so the DNS names of its Pods do not resolve";
    MinMembers "min-members" Error "The group can never reach min-members, for example because the StatefulSet uses `OrderedReady`";
    Bind "bind" Warning "A bound Service does not exist, has no endpoints, or lacks an export that the package requires";
    RolloutStateMissing "rollout-state-missing" Error "The ConfigMap for the group's rollout state does not exist, and kubesup does not create ConfigMaps";
    RolloutUnset "rollout-unset" Warning "A workload has several replicas but does not set rollout, so a bad edit reaches all replicas together";
    RolloutNoHealthCheck "rollout-no-health-check" Warning "A canary rollout has no health check, so it detects a bad edit only if the program exits or rejects the edit";
    RolloutUncheckedReload "rollout-unchecked-reload" Warning "A group of one reloads by signal without a check, so its canary rollout can complete with an edit that the program ignored";
    SharedService "shared-service" Warning "Another group has a Lease for the same Service";
    PermissionMissing "permission-missing" Error "A required permission is not granted";
    PermissionUnknown "permission-unknown" Warning "A permission cannot be verified, because the manifests contain no Role for the service account";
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
