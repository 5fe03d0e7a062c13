//! Decides whether the kubelet may still have to write a changed ConfigMap or Secret to a watched volume.
//!
//! The members may not read such an object. Neither can they report a hash of the volume: without the Secret's UID as
//! a salt, any reader of the rollout state could test guesses at a password. The command therefore compares times.

use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Volume, VolumeMount};
use kubesup_check::Subject;
use kubesup_cluster::rollout::{ObjectTimes, PodTimes};
use kubesup_rollout::KUBELET_DELAY;
use kubesup_settings::ObjectKind;

/// A ConfigMap or Secret that provides files of a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MountedObject {
    pub(super) kind: ObjectKind,
    pub(super) name: String,
    is_optional: bool,
}

impl MountedObject {
    /// Returns whether the Pod's volume had the object's last write from the beginning.
    pub(super) fn precedes(&self, times: ObjectTimes, pod: PodTimes) -> bool {
        // A Pod waits for a required object, which a controller can create after the Pod.
        let was_awaited = !self.is_optional && times.written == times.created;
        pod.created >= Some(times.written) || (was_awaited && pod.started >= Some(times.written))
    }
}

/// Returns whether the members have had enough time to report a write. `now` is the API server's time, if it is known.
///
/// The command waits only for the writes that precede its start, which was `waited` ago. Otherwise, it would never end
/// for an object that changes frequently.
pub(super) fn is_delivered(written: Timestamp, now: Option<Timestamp>, waited: Duration) -> bool {
    let age = now.and_then(|now| Duration::try_from(now.duration_since(written)).ok());
    waited.max(age.unwrap_or_default()) >= KUBELET_DELAY
}

/// Returns the objects whose changes the kubelet writes to the paths of the `watch` setting.
pub(super) fn watched_objects(pod: &Pod, watch: &[PathBuf]) -> Vec<MountedObject> {
    let subject = Subject::in_cluster(pod.clone(), None);
    let container = subject.manifest();
    let mounts = || {
        container
            .into_iter()
            .flat_map(|it| it.volume_mounts.iter().flatten())
    };
    let watched = watch.iter().flat_map(|path| {
        let outer = mounts().filter(|it| path.starts_with(&it.mount_path));
        let innermost = outer.max_by_key(|it| Path::new(&it.mount_path).components().count());
        let inner = mounts().filter(move |it| Path::new(&it.mount_path).starts_with(path));
        inner.chain(innermost)
    });
    let names: Vec<_> = watched
        .filter(|it| is_updated(it))
        .map(|it| &it.name)
        .collect();
    let volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
    volumes
        .filter(|it| names.contains(&&it.name))
        .flat_map(objects_of)
        .collect()
}

/// Returns whether the kubelet updates a mount, which it does not do for a part of a volume.
fn is_updated(mount: &VolumeMount) -> bool {
    let mut parts = mount.sub_path.iter().chain(&mount.sub_path_expr);
    parts.all(String::is_empty)
}

fn objects_of(volume: &Volume) -> Vec<MountedObject> {
    let mut objects = Vec::new();
    let mut add = |kind, name: &str, optional: Option<bool>| {
        let (name, is_optional) = (name.to_owned(), optional == Some(true));
        objects.push(MountedObject {
            kind,
            name,
            is_optional,
        });
    };
    if let Some(source) = &volume.config_map {
        add(ObjectKind::ConfigMap, &source.name, source.optional);
    }
    if let Some(source) = &volume.secret
        && let Some(name) = &source.secret_name
    {
        add(ObjectKind::Secret, name, source.optional);
    }
    for projection in volume
        .projected
        .iter()
        .flat_map(|it| it.sources.iter().flatten())
    {
        if let Some(source) = &projection.config_map {
            add(ObjectKind::ConfigMap, &source.name, source.optional);
        }
        if let Some(source) = &projection.secret {
            add(ObjectKind::Secret, &source.name, source.optional);
        }
    }
    objects
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).expect("a time")
    }

    #[test]
    fn only_updated_mounts_of_watched_paths_count() {
        let projected =
            json!({"sources": [{"configMap": {"name": "ca"}}, {"secret": {"name": "key"}}]});
        let pod = json!({"spec": {
            "containers": [{"name": "main", "volumeMounts": [
                {"name": "conf", "mountPath": "/etc/app"},
                {"name": "tls", "mountPath": "/etc/app/tls/"},
                {"name": "both", "mountPath": "/run/trust/both"},
                {"name": "part", "mountPath": "/run/trust/part", "subPath": "key"},
            ]}],
            "volumes": [
                {"name": "conf", "configMap": {"name": "conf"}},
                {"name": "tls", "secret": {"secretName": "tls"}},
                {"name": "both", "projected": projected},
                {"name": "part", "secret": {"secretName": "part"}},
            ],
        }});
        let pod = serde_json::from_value(pod).expect("a Pod");
        for (path, expected) in [
            ("/etc/app/tls", &["tls"][..]),
            ("/etc/app/tls/tls.crt", &["tls"]),
            ("/etc/app/app.conf", &["conf"]),
            ("/run/trust", &["ca", "key"]),
            ("/etc/application", &[]),
        ] {
            let objects = watched_objects(&pod, &[path.into()]);
            let names: Vec<_> = objects.iter().map(|it| it.name.as_str()).collect();
            assert_eq!(names, expected, "{path}");
        }
    }

    #[test]
    fn container_start_counts_only_for_awaited_object() {
        let pod = PodTimes {
            created: Some(at(10)),
            started: Some(at(20)),
        };
        for (created, written, is_optional, expected) in [
            (0, 10, true, true),
            (15, 15, false, true),
            // The kubelet can have mounted the volume before these writes.
            (0, 15, false, false),
            (15, 15, true, false),
            (21, 21, false, false),
        ] {
            let object = MountedObject {
                kind: ObjectKind::Secret,
                name: String::new(),
                is_optional,
            };
            let times = ObjectTimes {
                created: at(created),
                written: at(written),
            };
            assert_eq!(
                object.precedes(times, pod),
                expected,
                "{times:?} {object:?}"
            );
            assert!(!object.precedes(times, PodTimes::default()));
        }
    }

    #[test]
    fn delay_ends_by_server_clock_or_own_duration() {
        for (now, waited, expected) in [
            (Some(1119), 0, false),
            (Some(1120), 0, true),
            (Some(0), 119, false),
            (Some(1001), 120, true),
            (None, 119, false),
            (None, 120, true),
        ] {
            let result = is_delivered(at(1000), now.map(at), Duration::from_secs(waited));
            assert_eq!(result, expected, "{now:?} {waited}");
        }
    }
}
