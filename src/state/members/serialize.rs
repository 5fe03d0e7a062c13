//! Serializes members as rows without field names, because every configuration edit rewrites the whole group to the
//! cache.

use std::sync::Arc;

use serde::{Deserialize as _, Deserializer, Serializer};

use super::{Members, ServiceMember};

/// Serializes each member as a tuple. Deserialization requires the field order of [`ServiceMember`].
pub fn serialize<S: Serializer>(members: &Members, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(members.values().map(|member| {
        let ServiceMember {
            member_id,
            names,
            ready,
            serving,
            terminating,
            ports,
        } = &**member;
        (member_id, names, ready, serving, terminating, ports)
    }))
}

/// Deserializes rows into [`Members`] or `Arc<Members>`.
pub fn deserialize<'de, D: Deserializer<'de>, M: From<Members>>(from: D) -> Result<M, D::Error> {
    let rows = Vec::<Arc<ServiceMember>>::deserialize(from)?.into_iter();
    let members = rows.map(|member| (Arc::clone(&member.member_id), member));
    Ok(members.collect::<Members>().into())
}
