//! Tests which revisions the history keeps, and which of them a new program may start with.

use ring::digest::{SHA256, digest};

use super::*;

/// Returns a revision whose value has this many bytes, and cannot be compressed.
fn revision(number: usize, size: usize) -> ConfigMapRevision {
    let block = |index| digest(&SHA256, format!("{number} {index}").as_bytes());
    let bytes = (0..).flat_map(|index| block(index).as_ref().to_vec());
    let data = [("a".to_owned(), bytes.take(size).collect::<Vec<_>>().into())];
    ConfigMapRevision::new([("web".to_owned(), data.into())].into())
}

/// Returns the data after each revision has become stable.
fn store(revisions: &[ConfigMapRevision], started: impl Fn(usize) -> usize) -> StoredData {
    let mut data = StoredData::new();
    for (index, revision) in revisions.iter().enumerate() {
        let addition = Addition {
            revision: revision.id(),
            copy: (revision.size() <= MAX_STORED_BYTES).then(|| revision.clone()),
            previous: index.checked_sub(1).map(|it| revisions[it].id()),
            superseded: Vec::new(),
        };
        let origin = Origin {
            time: Some("2027-01-06T08:00:00Z".into()),
            cause: Some(format!("edit {index}")),
        };
        data = add(
            &data,
            &addition,
            origin,
            Some(revisions[started(index)].id()),
        );
        assert!(data.values().map(Vec::len).sum::<usize>() <= MAX_STORED_BYTES);
    }
    data
}

fn series(count: usize, size: usize) -> Vec<ConfigMapRevision> {
    (0..count).map(|it| revision(it, size)).collect()
}

#[test]
fn limits_depend_on_started_revision() {
    const KIB: usize = 1024;
    // The number of revisions, their size, whether each has started, and the number of older ones that are kept.
    for (count, size, has_started, kept) in [
        (15, KIB, true, 10),
        (15, KIB, false, 14),
        (120, KIB, false, 100),
        (6, 60 * KIB, true, 3),
        (15, 60 * KIB, false, 10),
        (4, 300 * KIB, true, 0),
        (4, 300 * KIB, false, 2),
        (2, 600 * KIB, false, 0),
    ] {
        let all = series(count, size);
        let data = store(&all, |index| if has_started { index } else { 0 });
        let expected: Vec<_> = all.iter().rev().skip(1).take(kept).cloned().collect();
        let case = (count, size, has_started);
        assert_eq!(
            predecessors(&data, Some(all[count - 1].id()), None),
            expected,
            "{case:?}"
        );
        assert_eq!(data.len(), kept + 2, "{case:?}");
    }
}

#[test]
fn largest_stable_revision_still_fits() {
    let overhead = revision(0, 0).size();
    let all = [revision(0, 100), revision(1, MAX_STORED_BYTES - overhead)];
    let data = store(&all, |_| 0);
    assert_eq!(
        data,
        [(stored_copy_key(all[1].id()), all[1].encode())].into()
    );
}

#[test]
fn older_revisions_are_compressed() {
    let text =
        |number| crate::tests::config_maps("web", &format!("{number} = 1\n").repeat(100_000));
    let all: Vec<_> = (0..5).map(text).collect();
    let data = store(&all, |_| 0);
    assert_eq!(predecessors(&data, Some(all[4].id()), None).len(), 4);
}

#[test]
fn predecessors_end_at_started_revision_or_gap() {
    let all = series(4, 100);
    let (mut data, ids) = (
        store(&all, |_| 0),
        all.iter().map(ConfigMapRevision::id).collect::<Vec<_>>(),
    );
    assert_eq!(
        predecessors(&data, Some(ids[3]), Some(ids[1])),
        [all[2].clone(), all[1].clone()]
    );
    assert_eq!(predecessors(&data, Some(ids[1]), None), all[..1]);
    assert_eq!(
        predecessors(&data, None, Some(ids[2])),
        [all[3].clone(), all[2].clone()]
    );
    data.get_mut(&older_key(ids[1])).unwrap()[20] ^= 1;
    assert_eq!(predecessors(&data, Some(ids[3]), Some(ids[0])), all[2..3]);
    data.insert(INDEX_KEY.into(), b"[".to_vec());
    assert_eq!(predecessors(&data, Some(ids[3]), Some(ids[0])), []);
}

#[test]
fn revision_without_copy_is_never_skipped() {
    let all = [
        revision(0, 100),
        revision(1, MAX_STORED_BYTES),
        revision(2, 100),
    ];
    assert_eq!(
        predecessors(&store(&all[..2], |_| 0), Some(all[1].id()), None),
        all[..1]
    );
    assert_eq!(
        predecessors(&store(&all, |_| 0), Some(all[2].id()), None),
        []
    );
}

#[test]
fn copy_from_earlier_release_becomes_first_entry() {
    let all = series(4, 100);
    let mut data = store(&all[..2], |_| 0);
    data.remove(&stored_copy_key(all[1].id()));
    data.insert(stored_copy_key(all[2].id()), all[2].encode());
    let addition = Addition {
        revision: all[3].id(),
        copy: Some(all[3].clone()),
        previous: Some(all[2].id()),
        superseded: Vec::new(),
    };
    let data = add(&data, &addition, Origin::default(), None);
    assert_eq!(predecessors(&data, Some(all[3].id()), None), all[2..3]);
    assert_eq!(data.len(), 3);
}

#[test]
fn revert_keeps_both_entries_with_their_causes() {
    let all = [revision(0, 100), revision(1, 100), revision(0, 100)];
    let entries = entries(&store(&all, |_| 0)).into_iter();
    let causes: Vec<_> = entries.map(|it| it.origin.cause.unwrap()).collect();
    assert_eq!(causes, ["edit 2", "edit 1", "edit 0"]);
}

#[test]
fn superseded_edits_lie_between_stable_revisions() {
    let all = series(4, 100);
    let addition = Addition {
        revision: all[3].id(),
        copy: Some(all[3].clone()),
        previous: Some(all[0].id()),
        superseded: all[1..3].to_vec(),
    };
    let data = add(&store(&all[..1], |_| 0), &addition, Origin::default(), None);
    let older = predecessors(&data, Some(all[3].id()), Some(all[0].id()));
    assert_eq!(older, [2, 1, 0].map(|it| all[it].clone()));
    let flags: Vec<_> = entries(&data).iter().map(|it| it.is_superseded).collect();
    assert_eq!(flags, [false, true, true, false]);
}
