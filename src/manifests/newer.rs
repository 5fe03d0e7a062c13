//! Owns the fields that API servers know and the types of this build do not: these are of the oldest version that kubesup runs
//! on. Never says what they mean.

/// By the type that has them, as the types are called.
const FIELDS: &[(&str, &[&str])] = &[
    ("ClusterTrustBundleProjection", &["user"]),
    ("ConfigMapVolumeSource", &["defaultUser"]),
    ("Container", &["restartPolicyRules"]),
    ("DownwardAPIVolumeFile", &["user"]),
    ("DownwardAPIVolumeSource", &["defaultUser"]),
    ("EmptyDirVolumeSource", &["mode"]),
    ("EnvVarSource", &["fileKeyRef"]),
    ("EphemeralContainer", &["restartPolicyRules"]),
    ("GRPCAction", &["mode"]),
    ("HTTPGetAction", &["protocol"]),
    ("HorizontalPodAutoscalerCondition", &["observedGeneration"]),
    ("JobSpec", &["scheduling"]),
    ("KeyToPath", &["user"]),
    ("PersistentVolumeClaimStatus", &["healthStatus"]),
    (
        "PodSpec",
        &[
            "evictionResponders",
            "hostnameOverride",
            "schedulingGroup",
            "workloadRef",
        ],
    ),
    (
        "PodStatus",
        &[
            "allocatedResources",
            "extendedResourceClaimStatus",
            "nodeAllocatableResourceClaimStatuses",
            "resources",
            "volumeHealth",
        ],
    ),
    ("ProjectedVolumeSource", &["defaultUser"]),
    ("ResourceHealth", &["message"]),
    ("SecretVolumeSource", &["defaultUser"]),
    ("ServiceAccountTokenProjection", &["user"]),
    ("VolumeMount", &["bindMountOptions"]),
    ("VolumeMountStatus", &["volumeStatus"]),
    ("VolumeProjection", &["podCertificate"]),
];

/// Whether a newer version of this type has this field.
pub(super) fn has(kind: &str, field: &str) -> bool {
    let of_kind = FIELDS.iter().filter(|(name, _)| *name == kind);
    of_kind
        .flat_map(|(_, fields)| *fields)
        .any(|name| *name == field)
}
