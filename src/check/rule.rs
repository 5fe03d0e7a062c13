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
    Usage "usage" Error "kubesup check itself was called wrongly: a flag, a settings file, no cluster to ask";
    OwnPod "own-pod" Error "the own Pod cannot be read from the cluster, or is not there";
    Manifest "manifest" Error "a file that cannot be read, or holds what an API server does not take";
    NoPod "no-pod" Error "nothing in the manifests makes a Pod";
    WhichPod "which-pod" Error "of several Pods none uses kubesup, or the one that was asked for is not there";
    WhichContainer "which-container" Error "it cannot be told in which container kubesup runs, or that one is not there";
    UnknownField "unknown-field" Warning "a field that kubesup does not recognize: a typo, or a field from a newer Kubernetes version";
    CommandLine "command-line" Error "the container's command and args are none that kubesup understands";
    NoProgram "no-program" Error "there is nothing to run: no run hook, and no command after --";
    UnknownVariable "unknown-variable" Error "a KUBESUP_ variable that is no setting";
    UnknownAnnotation "unknown-annotation" Error "a kubesup.dev/ annotation that is no setting, or is for a container that the Pod does not have";
    MisplacedAnnotation "misplaced-annotation" Error "a setting where nobody reads it: on the workload and not on its Pods, as a label, with another prefix";
    WrongSetting "wrong-setting" Error "a value that its setting may not have";
    NoService "no-service" Warning "a Service selects the Pod and is not named as its own, so that the group is the Pod alone";
    IdleRoleLabel "idle-role-label" Warning "role-label without topology leader, where nobody leads";
    NoToken "no-token" Error "the container has no token of the service account, which kubesup asks the API server with";
    UnknownGate "unknown-gate" Error "a readiness gate kubesup.dev/… that nobody opens";
    ReadOnlyRoot "read-only-root" Error "the container's root file system is read-only, and no volume is where kubesup writes";
    Cache "cache" Warning "what a start without the API server needs does not outlive the container";
    ProbeWaits "probe-waits" Error "a liveness or startup probe on what waits for others, which kills the container while it waits";
    ProbeBlind "probe-blind" Error "a readiness probe on what answers 200 whatever the program does";
    ProbeUnserved "probe-unserved" Error "a probe on a port that nobody serves, or where the kubelet does not reach kubesup";
    ProbeScheme "probe-scheme" Error "a probe with HTTP where HTTPS is served, or the other way round";
    ProbePort "probe-port" Warning "a probe on a port that is neither kubesup's nor one that the container declares";
    NoReadinessProbe "no-readiness-probe" Warning "no readiness probe: the Pod counts as ready before its program runs";
    GracePeriod "grace-period" Error "the grace period is shorter than the time that the program may take to stop";
    ShortDrain "short-drain" Warning "the grace period is too short for the whole drain, which gives way to the program";
    ProbeGrace "probe-grace" Warning "a probe leaves a stop less time than the Pod does";
    Package "package" Error "a package that cannot be read, or a file in it that can be no part of it";
    UnknownHook "unknown-hook" Error "a file among the hooks whose name is no hook's, such as run.sh";
    HookStart "hook-start" Error "a hook that the kernel cannot start: no #! in front, line ends of Windows, a byte order mark";
    Template "template" Error "a template that does not parse, such as one with a block that is not closed";
    UnknownHelper "unknown-helper" Error "a template that calls a helper that there is not";
    OldPath "old-path" Warning "a template with the path syntax a[b], which has no effect";
    Configuration "configuration" Error "configuration that does not merge, or does not fit the package's schema, or an environment that no process can have";
    Rendering "rendering" Error "a template that parses and does not render";
    FileModes "file-modes" Warning "a path of file-modes that fits no file, so that a file has another mode than was meant";
    ObjectMissing "object-missing" Error "a ConfigMap or Secret that is named and is not there";
    LabelUnmatched "label-unmatched" Warning "a label that chooses no ConfigMap";
    ChosenFiles "chosen-files" Warning "a ConfigMap that a label chooses asks for no folder, or for the place of another's file";
    ServiceMissing "service-missing" Error "the own Service is not there, or has no EndpointSlices";
    ServiceSelector "service-selector" Error "the own Service does not select the Pod, or has the type `ExternalName`";
    ServiceNames "service-names" Warning "the own Service is not headless, so that the names of its Pods do not resolve";
    Bind "bind" Warning "a bound Service is not there, has no endpoints, or does not export what the package needs";
    LeaseMissing "lease-missing" Error "the group's Lease is not there, and kubesup may not create it";
    OtherGroup "other-group" Warning "another group has a Lease for the same Service";
    ClosedPort "closed-port" Warning "the network policies let nobody but the kubelet reach kubesup's HTTP";
    AdmissionPolicy "admission-policy" Warning "a right that RBAC cannot narrow is not narrowed by kubesup's admission policy";
    RightMissing "right-missing" Error "a right that kubesup needs is not granted";
    RightUnknown "right-unknown" Warning "whether a right is granted could not be told: no Role for the account is in the manifests, or nobody answered";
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
    const MARKS: (&str, &str) = ("<!-- rules -->\n", "<!-- end of rules -->\n");

    #[test]
    fn docs_list_every_rule() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/check.md");
        let page = std::fs::read_to_string(path).expect("the page");
        let (head, rest) = page.split_once(MARKS.0).expect("the first mark");
        let (table, tail) = rest.split_once(MARKS.1).expect("the last mark");
        let mut wanted = "| rule | severity | what is wrong |\n|---|---|---|\n".to_owned();
        for rule in Rule::ALL {
            let severity = rule.severity().name();
            writeln!(
                wanted,
                "| `{}` | {severity} | {} |",
                rule.id(),
                rule.about()
            )
            .expect("a String takes it");
        }
        if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
            let page = format!("{head}{}{wanted}{}{tail}", MARKS.0, MARKS.1);
            std::fs::write(path, page).expect("the page is written");
            return;
        }
        assert_eq!(
            table, wanted,
            "docs/reference/check.md is made by KUBESUP_WRITE_DOCS=1 cargo test rule::"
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
