//! Resolves users and groups by name or ID from `/etc/passwd` and `/etc/group`.
//!
//! NSS is not used, because a static binary cannot load the C library's plugins.

use std::fs;
use std::io;

use rustix::process::{getegid, geteuid, getgroups};

/// The user and group IDs of a child that runs as another user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ids {
    /// The user ID.
    pub uid: u32,
    /// The primary group ID.
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}

/// An error from resolving a user or group.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UserError {
    /// No such user.
    #[error(
        "cannot run as {user}: no such user in /etc/passwd; add the user to the image, or use a numeric ID"
    )]
    NoUser {
        /// The name.
        user: String,
    },
    /// No such group.
    #[error(
        "cannot run as group {group}: no such group in /etc/group; add the group to the image, or use a numeric ID"
    )]
    NoGroup {
        /// The name.
        group: String,
    },
    /// The number is not a valid ID. The kernel interprets -1 as "unchanged".
    #[error("cannot run as {name}: the user or group ID is out of range")]
    NoId {
        /// The number.
        name: String,
    },
}

const PASSWD: &str = "/etc/passwd";
const GROUP: &str = "/etc/group";

/// Resolves a user, by name or ID, and its groups, which include the Pod's supplementary groups. Missing files are
/// treated as empty, as in a `scratch` image.
pub fn find(user: &str, group: Option<&str>) -> Result<Ids, UserError> {
    let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
    let (passwd, groups) = (read(PASSWD), read(GROUP));
    let mut ids = find_in(user, group, &passwd, &groups)?;
    let own = getgroups().unwrap_or_default();
    let own = own.iter().map(|gid| gid.as_raw());
    ids.groups.extend(pod_groups(own, &groups));
    ids.groups.sort_unstable();
    ids.groups.dedup();
    Ok(ids)
}

/// Returns those of kubesup's supplementary groups that come from `fsGroup` and `supplementalGroups`. The container
/// runtime also adds group 0 and root's groups in the image, such as `disk` and `wheel`.
fn pod_groups(own: impl Iterator<Item = u32>, groups: &str) -> Vec<u32> {
    let privileged: Vec<u32> = groups_of("root", groups).chain([0]).collect();
    own.filter(|gid| !privileged.contains(gid)).collect()
}

/// Resolves a user from the given contents of `/etc/passwd` and `/etc/group`.
fn find_in(user: &str, group: Option<&str>, passwd: &str, groups: &str) -> Result<Ids, UserError> {
    let number = number(user)?;
    let entry = passwd.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next().filter(|name| !name.is_empty())?;
        let uid: u32 = fields.nth(1)?.parse().ok()?;
        let gid: u32 = fields.next()?.parse().ok()?;
        // A numeric name takes precedence over an ID, as in `chown`.
        let is_match = name == user || number == Some(uid) && !has_name(passwd, user);
        is_match.then(|| (name.to_owned(), uid, gid))
    });
    let (name, uid, primary_gid) = match (entry, number) {
        (Some(entry), _) => entry,
        // A numeric ID needs no entry, as in Kubernetes. Its default of group 0 would give access to root's files.
        (None, Some(uid)) => (String::new(), uid, uid),
        (None, None) => {
            return Err(UserError::NoUser {
                user: user.to_owned(),
            });
        }
    };
    let gid = match group {
        None => primary_gid,
        Some(group) => find_group(group, groups)?,
    };
    let mut all = vec![gid];
    if !name.is_empty() {
        all.extend(groups_of(&name, groups));
        all.push(primary_gid);
    }
    all.sort_unstable();
    all.dedup();
    Ok(Ids {
        uid,
        gid,
        groups: all,
    })
}

fn has_name(passwd: &str, name: &str) -> bool {
    passwd
        .lines()
        .any(|line| line.split(':').next() == Some(name))
}

fn find_group(group: &str, groups: &str) -> Result<u32, UserError> {
    let named = groups.lines().find_map(|line| {
        let mut fields = line.split(':');
        (fields.next()? == group).then(|| fields.nth(1)?.parse().ok())?
    });
    match (named, number(group)?) {
        (Some(gid), _) | (None, Some(gid)) => Ok(gid),
        (None, None) => Err(UserError::NoGroup {
            group: group.to_owned(),
        }),
    }
}

/// Returns the groups that list the user as a member.
fn groups_of(user: &str, groups: &str) -> impl Iterator<Item = u32> {
    groups.lines().filter_map(move |line| {
        let mut fields = line.split(':').skip(2);
        let gid = fields.next()?.parse().ok()?;
        let is_member = fields
            .next()?
            .split(',')
            .any(|member| member.trim() == user);
        is_member.then_some(gid)
    })
}

/// Parses a numeric ID. Returns `None` if the string is not a number.
fn number(text: &str) -> Result<Option<u32>, UserError> {
    if text.is_empty() || !text.bytes().all(|c| c.is_ascii_digit()) {
        return Ok(None);
    }
    let id = text.parse::<u32>().ok().filter(|id| *id != u32::MAX);
    id.map(Some).ok_or_else(|| UserError::NoId {
        name: text.to_owned(),
    })
}

/// Returns whether kubesup already runs with this user and group.
pub fn is_self(ids: &Ids) -> bool {
    geteuid().as_raw() == ids.uid && getegid().as_raw() == ids.gid
}

/// The capabilities required to run a child as another user: `CHOWN`, `SETGID` and `SETUID`, numbered as in
/// `linux/capability.h`.
const REQUIRED_CAPABILITIES: [u32; 3] = [0, 6, 7];

/// Returns whether kubesup can run children as another user. Checks the effective capabilities, because UID 0 is not
/// sufficient.
pub fn may_switch() -> io::Result<bool> {
    let status = fs::read_to_string("/proc/self/status")?;
    let effective = status
        .lines()
        .find_map(|line| line.strip_prefix("CapEff:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .unwrap_or_default();
    Ok(REQUIRED_CAPABILITIES
        .iter()
        .all(|capability| effective & (1 << capability) != 0))
}

/// Permanently switches the calling thread to this user. Only for the single-threaded launcher.
pub(super) fn become_user(ids: &Ids) -> io::Result<()> {
    use rustix::thread::{Gid, Uid, set_thread_groups, set_thread_res_gid, set_thread_res_uid};
    let groups: Vec<Gid> = ids.groups.iter().copied().map(Gid::from_raw).collect();
    let (uid, gid) = (Uid::from_raw(ids.uid), Gid::from_raw(ids.gid));
    set_thread_groups(&groups)?;
    set_thread_res_gid(gid, gid, gid)?;
    set_thread_res_uid(uid, uid, uid)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str = "root:x:0:0:root:/root:/bin/sh\n# odd\nhab:x:42:42::/:/bin/false\n\nbroken:x:a:b\nnobody:x:65534:65534\n1000:x:7:8::/:\n";
    const GROUP: &str =
        "root:x:0:\ntty:x:5:hab, nobody\nhab:x:42:\ndata:x:24:nobody,hab\nbad:x:z:hab\nshort:x\n";

    fn found(user: &str, group: Option<&str>) -> Result<(u32, u32, Vec<u32>), UserError> {
        find_in(user, group, PASSWD, GROUP).map(|ids| (ids.uid, ids.gid, ids.groups))
    }

    #[test]
    fn user_has_primary_and_supplementary_groups() {
        assert_eq!(found("hab", None), Ok((42, 42, vec![5, 24, 42])));
        assert_eq!(found("hab", Some("tty")), Ok((42, 5, vec![5, 24, 42])));
        assert_eq!(found("root", None), Ok((0, 0, vec![0])));
    }

    #[test]
    fn numeric_ids_work_with_or_without_entry() {
        assert_eq!(found("65534", None), Ok((65534, 65534, vec![5, 24, 65534])));
        assert_eq!(found("1234", None), Ok((1234, 1234, vec![1234])));
        assert_eq!(found("1234", Some("99")), Ok((1234, 99, vec![99])));
        assert_eq!(
            found("1000", None),
            Ok((7, 8, vec![8])),
            "a name that looks like a number"
        );
    }

    #[test]
    fn pod_groups_exclude_groups_of_root() {
        let groups = "root:x:0:\ndisk:x:6:root,adm\nusers:x:100:games\n";
        let own = [0, 6, 100, 2000].into_iter();
        assert_eq!(pod_groups(own, groups), [100, 2000]);
    }

    #[test]
    fn reports_unknown_users_groups_and_invalid_ids() {
        assert!(matches!(
            found("broken", None),
            Err(UserError::NoUser { .. })
        ));
        assert!(matches!(
            found("hab", Some("bad")),
            Err(UserError::NoGroup { .. })
        ));
        assert!(matches!(
            found("4294967295", None),
            Err(UserError::NoId { .. })
        ));
        assert!(matches!(
            found("99999999999", None),
            Err(UserError::NoId { .. })
        ));
        assert_eq!(
            found("redis", None).expect_err("no user").to_string(),
            "cannot run as redis: no such user in /etc/passwd; add the user to the image, or use a numeric ID"
        );
        assert!(matches!(
            find_in("hab", None, "", ""),
            Err(UserError::NoUser { .. })
        ));
    }
}
