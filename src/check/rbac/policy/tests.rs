use super::*;

const ROLE_LABEL: &Policy = &POLICIES[2];

/// Returns the shipped policy and binding with a name prefix, and a labeled account.
fn shipped() -> Admission {
    let mut documents = documents(ROLE_LABEL.text);
    for document in &mut documents {
        let prefixed = format!("shop-{}", name(document));
        document["metadata"]["name"] = json!(prefixed);
    }
    let mut binding = documents.pop().expect("a binding");
    binding["spec"]["policyName"] = json!("shop-kubesup-role-label");
    Admission {
        policies: documents,
        bindings: vec![binding],
        accounts: vec![
            json!({"metadata": {"name": "web", "labels": {"kubesup.dev/account": "self-only"}}}),
        ],
    }
}

fn verdict_after(change: impl FnOnce(&mut Admission)) -> Verdict {
    let mut admission = shipped();
    change(&mut admission);
    ROLE_LABEL.evaluate(&admission, "web")
}

#[test]
fn accepts_renamed_policy_with_server_defaults() {
    let name = "shop-kubesup-role-label";
    assert_eq!(verdict_after(|_| {}), Verdict::Enforced(name.into()));
    let added = |admission: &mut Admission| {
        let spec = &mut admission.policies[0]["spec"];
        spec["matchConstraints"]["matchPolicy"] = json!("Equivalent");
        spec["matchConstraints"]["resourceRules"][0]["scope"] = json!("*");
    };
    assert_eq!(verdict_after(added), Verdict::Enforced(name.into()));
}

#[test]
fn detects_modified_unbound_and_inapplicable_policies() {
    let name = || "shop-kubesup-role-label".to_owned();
    assert_eq!(
        verdict_after(|admission| admission.policies.clear()),
        Verdict::Missing
    );
    let lax = |admission: &mut Admission| {
        admission.policies[0]["spec"]["validations"] = json!([{"expression": "true"}]);
    };
    assert_eq!(verdict_after(lax), Verdict::Other(name()));
    let ignored = |admission: &mut Admission| {
        admission.policies[0]["spec"]["failurePolicy"] = json!("Ignore");
    };
    assert_eq!(verdict_after(ignored), Verdict::Other(name()));
    assert_eq!(
        verdict_after(|admission| admission.bindings.clear()),
        Verdict::Unbound(name())
    );
    for (pointer, value) in [
        ("/spec/validationActions", json!(["Warn"])),
        ("/spec/paramRef/selector/matchLabels", json!({"a": "b"})),
        ("/spec/policyName", json!("another")),
    ] {
        let change = |admission: &mut Admission| {
            *admission.bindings[0].pointer_mut(pointer).expect("a field") = value;
        };
        assert_eq!(verdict_after(change), Verdict::Unbound(name()), "{pointer}");
    }
    let unlabeled =
        |admission: &mut Admission| admission.accounts[0]["metadata"]["labels"] = json!({});
    assert_eq!(verdict_after(unlabeled), Verdict::Unlabeled);
    assert_eq!(
        verdict_after(|admission| admission.accounts.clear()),
        Verdict::AccountUnknown
    );
}
