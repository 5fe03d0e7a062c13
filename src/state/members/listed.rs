//! Owns the form in which members are kept: a list of rows, without the names of fields, since all of a large group are written with each
//! edit. Never knows where they are kept.

use std::sync::Arc;

use serde::{Deserialize as _, Deserializer, Serializer};

use super::{Member, Members};

/// A row has the fields of [`Member`] in their order, by which it is read.
pub fn serialize<S: Serializer>(members: &Members, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(members.values().map(|member| {
        let Member {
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

/// As [`Members`], shared or not.
pub fn deserialize<'de, D: Deserializer<'de>, M: From<Members>>(from: D) -> Result<M, D::Error> {
    let rows = Vec::<Arc<Member>>::deserialize(from)?.into_iter();
    let members = rows.map(|member| (Arc::clone(&member.member_id), member));
    Ok(members.collect::<Members>().into())
}
