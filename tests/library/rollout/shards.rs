//! Tests the requests for the reports of a large group, with the rule that `kubesup rbac` prints.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams, PostParams};
use kubesup_cluster::rollout::{ErrorKind, GroupRollout};
use kubesup_rollout::{PodId, Shard, ShardId, ShardPatch};
use serde_json::{Value, json};

use super::{Group, STATE, deployment, record, uid};
use crate::support::api_server::{User, client_of};
use crate::support::namespace::minimal_rules;
use crate::support::{block_on, wait_until};

/// Returns the IDs of members that share a shard.
fn neighbors() -> impl Iterator<Item = PodId> {
    let ids = (0..).map(|member| PodId::long(&uid(member)));
    ids.filter(|id| ShardId::of(*id) == shard())
}

fn shard() -> ShardId {
    ShardId::of(PodId::long(&uid(0)))
}

/// Returns the patch that stores a report, and the new value of the member's key.
fn report(member: PodId, previous: Option<&str>) -> (ShardPatch, String) {
    let rows = record("old", "old", &[("old", None)]).rows;
    ShardPatch::for_tests(member, previous, rows.into_values().next().expect("a row"))
}

fn write(member: &GroupRollout, patch: &ShardPatch) -> Result<(), ErrorKind> {
    block_on(member.patch_shard(patch)).map_err(|error| error.kind)
}

impl Group {
    /// Returns a group whose members can use the shards, and read the state and the workload.
    fn large() -> Group {
        let group = Group::new();
        let reports = kubesup_state::rbac::rollout_reports(STATE);
        group.namespace.role(minimal_rules(&[
            json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": [STATE], "verbs": ["list"]}),
            json!({"apiGroups": ["apps"], "resources": ["deployments"], "resourceNames": ["demo"], "verbs": ["list"]}),
            json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": reports.names, "verbs": reports.permission.verbs}),
        ]));
        let member = group.member();
        let error = || block_on(member.read_shard(shard())).err();
        wait_until("the Role is in effect", error, Option::is_none);
        group
    }

    fn shard(&self) -> ConfigMap {
        let api = self.namespace.api::<ConfigMap>();
        block_on(api.get(&shard().name(STATE))).expect("the shard")
    }

    fn merge_shard(&self, patch: Value) {
        let (api, name) = (self.namespace.api::<ConfigMap>(), shard().name(STATE));
        block_on(api.patch(&name, &PatchParams::default(), &Patch::Merge(patch))).expect("patched");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn created_shard_belongs_to_state_and_keeps_reports() {
    let group = Group::large();
    let (member, id) = (group.member(), PodId::long(&uid(0)));
    let (patch, value) = report(id, None);
    assert_eq!(block_on(member.read_shard(shard())), Ok(None));
    assert_eq!(write(&member, &patch), Err(ErrorKind::Missing));

    block_on(member.create_shard(shard())).expect("created");
    let created = group.shard();
    assert_eq!(created.data, Some(Shard::initial_data()));
    let owners = created.owner_references().iter();
    let owners: Vec<_> = owners.map(|it| (&*it.name, Some(it.uid.clone()))).collect();
    assert_eq!(owners, [(STATE, group.object().uid())]);

    assert_eq!(write(&member, &patch), Ok(()));
    let written = group.shard().data.expect("data");
    assert_eq!(written[&id.to_string()], value);
    block_on(member.create_shard(shard())).expect("applied again");
    let object = group.shard();
    assert_eq!(object.data.as_ref(), Some(&written));
    let version = object.resource_version().expect("a version");
    assert_eq!(
        block_on(member.read_shard(shard())),
        Ok(Some(Shard::parse(shard(), version, &written)))
    );

    // The members repair a shard that another client has emptied or changed.
    for damage in [json!(null), json!({"format": "x"})] {
        group.merge_shard(json!({"data": damage}));
        block_on(member.create_shard(shard())).expect("repaired");
        assert_eq!(group.shard().data, Some(Shard::initial_data()));
    }

    group.namespace.delete::<ConfigMap>(STATE);
    let orphan = block_on(member.create_shard(shard())).expect_err("no owner");
    assert_eq!(orphan.kind, ErrorKind::Missing);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn shard_patch_conflicts_only_if_its_test_fails() {
    let group = Group::large();
    let member = group.member();
    block_on(member.create_shard(shard())).expect("created");
    let mut ids = neighbors();
    let [first, second, third] = [(); 3].map(|()| ids.next().expect("an ID"));

    let (join, value) = report(first, None);
    assert_eq!(write(&member, &join), Ok(()));
    assert_eq!(write(&member, &join), Err(ErrorKind::Conflict));
    assert_eq!(write(&member, &report(second, None).0), Ok(()));
    let (update, _) = report(first, Some(&value));
    assert_eq!(write(&member, &update), Ok(()));
    assert_eq!(write(&member, &update), Err(ErrorKind::Conflict));
    let (absent, _) = report(third, Some(&value));
    assert_eq!(write(&member, &absent), Err(ErrorKind::Conflict));

    let clear = || {
        let read = block_on(member.read_shard(shard())).expect("read");
        ShardPatch::clear_for_tests(&read.expect("a shard")).expect("some reports")
    };
    let stale = clear();
    let (late, _) = report(third, None);
    assert_eq!(write(&member, &late), Ok(()));
    assert_eq!(write(&member, &stale), Err(ErrorKind::Conflict));
    assert_eq!(write(&member, &clear()), Ok(()));
    assert_eq!(group.shard().data, Some(Shard::initial_data()));

    group.merge_shard(json!({"data": null}));
    assert_eq!(write(&member, &join), Err(ErrorKind::Conflict));
    // A validation error has the same status code as a failed test.
    group.merge_shard(json!({"data": Shard::initial_data(), "immutable": true}));
    assert_eq!(write(&member, &join), Err(ErrorKind::Rejected));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn concurrent_reports_succeed_without_growing_metadata() {
    let group = Group::large();
    let member = group.member();
    block_on(member.create_shard(shard())).expect("created");
    let patches: Vec<_> = neighbors().take(20).map(|id| report(id, None).0).collect();
    let writes = patches.iter().map(|patch| member.patch_shard(patch));
    block_on(futures::future::try_join_all(writes)).expect("no conflict");
    let object = group.shard();
    // The format, the shared report and a key for each member.
    assert_eq!(object.data.expect("data").len(), 22);
    assert_eq!(object.metadata.managed_fields, None);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn survey_has_existing_shards_long_ids_and_workload() {
    let group = Group::large();
    let member = group.member();
    let created: Vec<_> = ShardId::all().filter(|id| *id != shard()).collect();
    for id in &created {
        block_on(member.create_shard(*id)).expect("created");
    }
    let survey = block_on(member.survey(Some(&deployment()))).expect("a survey");
    let read = |id: &ShardId| block_on(member.read_shard(*id)).expect("read");
    let expected: Option<Vec<_>> = created.iter().map(read).collect();
    assert_eq!(Some(survey.shards), expected);
    let ids: Vec<_> = survey.peers.iter().map(|peer| peer.id).collect();
    assert_eq!(ids, [0, 1, 2].map(|member| PodId::long(&uid(member))));
    assert_eq!(survey.workload.expect("the workload").replicas, 3);
    assert_eq!(
        block_on(member.survey(None)).expect("a survey").workload,
        None
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn role_of_small_group_is_rejected_with_fix() {
    let group = Group::new();
    let member = group.member();
    let (patch, _) = report(PodId::long(&uid(0)), None);
    for error in [
        block_on(member.read_shard(shard())).err(),
        block_on(member.create_shard(shard())).err(),
        block_on(member.patch_shard(&patch)).err(),
        block_on(member.survey(None)).err(),
    ] {
        let error = error.expect("forbidden");
        assert_eq!(error.kind, ErrorKind::Rejected);
        assert!(error.message.contains("rbac --large-group"), "{error}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn rule_for_reports_creates_no_other_config_map() {
    let group = Group::large();
    let client = client_of(&group.namespace.server.kubeconfig(User::Kubesup));
    let api: kube::Api<ConfigMap> = kube::Api::namespaced(client, &group.namespace.name);
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "other"}});
    let applied = block_on(api.patch("other", &PatchParams::apply("test"), &Patch::Apply(&object)));
    let object = serde_json::from_value(object).expect("a ConfigMap");
    let posted = block_on(api.create(&PostParams::default(), &object));
    for result in [applied, posted] {
        assert!(matches!(result, Err(kube::Error::Api(status)) if status.code == 403));
    }
}
