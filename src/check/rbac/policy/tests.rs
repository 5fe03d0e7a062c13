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
            json!({"metadata": {"name": "web", "labels": {"kubesup.dev/account": "own-pod"}}}),
        ],
    }
}

fn judged(change: impl FnOnce(&mut Admission)) -> Verdict {
    let mut seen = shipped();
    change(&mut seen);
    ROLE_LABEL.judge(&seen, "web")
}

#[test]
fn accepts_renamed_policy_with_server_defaults() {
    let name = "shop-kubesup-role-label";
    assert_eq!(judged(|_| {}), Verdict::Narrowed(name.into()));
    let added = |seen: &mut Admission| {
        let spec = &mut seen.policies[0]["spec"];
        spec["matchConstraints"]["matchPolicy"] = json!("Equivalent");
        spec["matchConstraints"]["resourceRules"][0]["scope"] = json!("*");
    };
    assert_eq!(judged(added), Verdict::Narrowed(name.into()));
}

#[test]
fn detects_modified_unbound_and_inapplicable_policies() {
    let name = || "shop-kubesup-role-label".to_owned();
    assert_eq!(judged(|seen| seen.policies.clear()), Verdict::Missing);
    let lax = |seen: &mut Admission| {
        seen.policies[0]["spec"]["validations"] = json!([{"expression": "true"}]);
    };
    assert_eq!(judged(lax), Verdict::Other(name()));
    let ignored =
        |seen: &mut Admission| seen.policies[0]["spec"]["failurePolicy"] = json!("Ignore");
    assert_eq!(judged(ignored), Verdict::Other(name()));
    assert_eq!(
        judged(|seen| seen.bindings.clear()),
        Verdict::Unbound(name())
    );
    for (pointer, value) in [
        ("/spec/validationActions", json!(["Warn"])),
        ("/spec/paramRef/selector/matchLabels", json!({"a": "b"})),
        ("/spec/policyName", json!("another")),
    ] {
        let change = |seen: &mut Admission| {
            *seen.bindings[0].pointer_mut(pointer).expect("a field") = value;
        };
        assert_eq!(judged(change), Verdict::Unbound(name()), "{pointer}");
    }
    let unlabelled = |seen: &mut Admission| seen.accounts[0]["metadata"]["labels"] = json!({});
    assert_eq!(judged(unlabelled), Verdict::Unlabelled);
    assert_eq!(
        judged(|seen| seen.accounts.clear()),
        Verdict::AccountUnknown
    );
}
