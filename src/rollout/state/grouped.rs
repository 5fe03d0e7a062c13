//! Stores equal rows once, with a list of Pods, because every write sends the annotation to every member.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{PodId, Row};

#[derive(Serialize, Deserialize)]
struct SharedRow {
    row: Row,
    pods: Vec<PodId>,
    /// The [`Row::restarts`] of each Pod, unless all have that of `row`. Old Pods differ in nothing else.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    restarts: Vec<u32>,
}

pub fn serialize<S: Serializer>(rows: &BTreeMap<PodId, Row>, to: S) -> Result<S::Ok, S::Error> {
    let mut groups = BTreeMap::<Row, (Vec<PodId>, Vec<u32>)>::new();
    for (id, row) in rows {
        let restarts = row.restarts.and(Some(0));
        let (pods, counts) = groups.entry(Row { restarts, ..*row }).or_default();
        pods.push(*id);
        counts.extend(row.restarts);
    }
    to.collect_seq(groups.into_iter().map(|(row, (pods, mut restarts))| {
        if restarts.iter().all(|count| *count == 0) {
            restarts.clear();
        }
        SharedRow {
            row,
            pods,
            restarts,
        }
    }))
}

pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<PodId, Row>, D::Error> {
    let mut rows = BTreeMap::new();
    for shared in Vec::<SharedRow>::deserialize(from)? {
        let (row, mut counts) = (shared.row, shared.restarts.into_iter());
        for id in shared.pods {
            let restarts = counts.next().or(row.restarts);
            rows.insert(id, Row { restarts, ..row });
        }
    }
    Ok(rows)
}
