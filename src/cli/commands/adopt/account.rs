//! Chooses the service account that gets kubesup's Role, and decides who can read its token.

use k8s_openapi::api::core::v1::Container;
use kubesup_cluster::identity::SERVICE_ACCOUNT;
use serde::Serialize;
use serde_json::{Value, json};

use super::inventory::{self, Inventory, Owner, entries, list, text};
use super::mounts::{Selection, mount_path};
use super::refusal::Refusal;
use crate::commands::setup::user::User;

/// The way in which the container gets its token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Token {
    /// The container keeps the token that it has, which the program can read.
    Standard,
    /// Only root can read it.
    Root,
    /// Only kubesup can read it.
    Private,
}

/// The service account of the adopted Pods.
pub(super) struct Account<'a> {
    pub(super) name: String,
    /// The account that the Pods have shared with others, if they get a new one.
    pub(super) previous: Option<Previous<'a>>,
    /// Whether the manifests define the account that the Pods have had.
    pub(super) is_defined: bool,
    pub(super) token: Token,
}

/// The parts of a shared account that the Pods keep, or lose.
pub(super) struct Previous<'a> {
    pub(super) name: &'a str,
    /// The copies of its bindings, for the new account.
    pub(super) bindings: Vec<Value>,
    /// The Pod's new `imagePullSecrets`.
    pub(super) pull_secrets: &'a [Value],
    /// Whether the Pod must now turn off the token of its other containers itself.
    pub(super) disables_token: bool,
    /// The annotations, which can stand for a cloud identity.
    pub(super) annotations: Vec<&'a str>,
}

impl<'a> Account<'a> {
    /// Returns the account. A new one gets the name `new_name`.
    pub(super) fn new(
        inventory: &Inventory<'a>,
        owner: &Owner<'a>,
        container: &Container,
        user: User,
        selection: &Selection<'_>,
        new_name: &str,
    ) -> Result<Account<'a>, Refusal> {
        let object = inventory.find("ServiceAccount", owner.namespace, owner.account());
        let automount = object.and_then(|it| it.get("automountServiceAccountToken")?.as_bool());
        let own_automount = owner.spec.automount_service_account_token;
        let mut mounts = container.volume_mounts.iter().flatten();
        let mounts_token = mounts.any(|it| mount_path(it) == *SERVICE_ACCOUNT);
        let had_token = own_automount.or(automount).unwrap_or(true);
        let (is_shared, bindings) = (inventory.shares_account(owner), inventory.bindings(owner));
        let calls_api = had_token && selection.files().any(|file| calls_api(file.text));
        if is_shared && calls_api && bindings.is_empty() {
            return Err(Refusal::UnknownPermissions(owner.account().to_owned()));
        }
        // The private token also hides kubesup's own file descriptors.
        let logs_through_kubesup = selection
            .files()
            .any(|file| file.text.contains("/proc/1/fd/"));
        let keeps_token = had_token && (!is_shared || !bindings.is_empty() || logs_through_kubesup);
        let token = match user {
            _ if mounts_token => Token::Standard,
            User::Root => Token::Root,
            _ if keeps_token => Token::Standard,
            _ => Token::Private,
        };
        let has_pull_secrets = !list(owner.template, "/spec/imagePullSecrets").is_empty();
        let previous = is_shared.then(|| Previous {
            name: owner.account(),
            bindings: bindings
                .iter()
                .map(|it| copy(it, owner, new_name))
                .collect(),
            pull_secrets: match object {
                Some(account) if !has_pull_secrets => list(account, "/imagePullSecrets"),
                _ => &[],
            },
            disables_token: !had_token && own_automount.is_none(),
            annotations: object
                .map_or_default(|it| entries(it, "/metadata/annotations"))
                .iter()
                .map(|it| it.0)
                .collect(),
        });
        Ok(Account {
            name: if is_shared { new_name } else { owner.account() }.to_owned(),
            previous,
            is_defined: object.is_some(),
            token,
        })
    }
}

/// Returns whether a configuration file names the token, or has a section such as `kubernetes_sd_configs`.
fn calls_api(text: &str) -> bool {
    let mut lines = text
        .lines()
        .map(|line| line.trim_start_matches([' ', '\t', '-']));
    lines.any(|line| {
        !line.starts_with('#')
            && (line.starts_with("kubernetes") || line.contains("/kubernetes.io/serviceaccount"))
    })
}

/// Returns a binding that gives the new account the role that a binding gives the shared one.
fn copy(binding: &Value, owner: &Owner<'_>, account: &str) -> Value {
    let mut metadata = json!({"name": format!("{}-{account}", inventory::name(binding))});
    let mut subject = json!({"kind": "ServiceAccount", "name": account});
    let mut subjects = list(binding, "/subjects").iter();
    let own = subjects.find(|it| {
        text(it, "/name") == Some(owner.account())
            && text(it, "/namespace").is_none_or(|it| it == owner.namespace)
    });
    for (copy, namespace) in [
        (&mut metadata, inventory::own_namespace(binding)),
        (&mut subject, own.and_then(|it| text(it, "/namespace"))),
    ] {
        if let (Value::Object(fields), Some(namespace)) = (copy, namespace) {
            fields.insert("namespace".to_owned(), namespace.into());
        }
    }
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": inventory::kind(binding),
        "metadata": metadata,
        "roleRef": binding.get("roleRef"),
        "subjects": [subject],
    })
}
