//! Formats the arguments of a command that kubesup suggests, so that the user can paste it into a shell.

use kubesup_cluster::port_forward::KubeconfigOptions;

/// Returns the flags that select the caller's namespace and cluster, each after a space. Without them, a suggested
/// command could change another workload.
pub(super) fn cluster_flags(options: &KubeconfigOptions) -> String {
    let kubeconfig = options.kubeconfig.as_ref().map(|it| it.to_string_lossy());
    [
        flag("-n", options.namespace.as_deref()),
        flag("--context", options.context.as_deref()),
        flag("--kubeconfig", kubeconfig.as_deref()),
    ]
    .concat()
}

/// Returns a space and the flag with its quoted value, or nothing without a value.
pub(super) fn flag(name: &str, value: Option<impl ToString>) -> String {
    let value = value.map(|it| it.to_string());
    // Quoting fails only for a NUL, which no argument can contain.
    let quoted = value.as_deref().and_then(|it| shlex::try_quote(it).ok());
    quoted.map_or_default(|value| format!(" {name} {value}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_and_quotes_given_flags() {
        assert_eq!(cluster_flags(&KubeconfigOptions::default()), "");
        let options = KubeconfigOptions {
            kubeconfig: Some("my config".into()),
            context: Some("prod".to_owned()),
            namespace: Some("shop".to_owned()),
        };
        assert_eq!(
            cluster_flags(&options),
            " -n shop --context prod --kubeconfig 'my config'"
        );
    }
}
