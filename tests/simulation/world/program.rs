//! Defines the ConfigMap values and the images, and how a program behaves with them.

use std::sync::LazyLock;
use std::time::Duration;

use kubesup_rollout::{ConfigMapRevision, ConfigMapRevisionId, MAX_STORED_BYTES, TemplateId};

/// The files that a program reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Content {
    pub edit: Edit,
    /// The version of the Secret.
    pub secret: usize,
    /// The number of members, if the template renders it.
    pub members: Option<usize>,
    pub role: Role,
}

impl Content {
    /// Returns whether a program exits with these files, although it works as a follower.
    pub fn crashes_leader(self) -> bool {
        self.leads_with(Edit::CrashesLeader) || self.leads_with(Edit::RejectedAsLeader)
    }

    /// Returns whether these are the leader's files with this edit.
    pub fn leads_with(self, edit: Edit) -> bool {
        self.edit == edit && matches!(self.role, Role::Leader(_))
    }
}

/// The role in the files, with the leader's term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    None,
    Leader(u64),
    Follower(u64),
}

impl Role {
    pub fn parse(file: &str) -> Role {
        match file.split_once(' ') {
            Some(("true", term)) => Role::Leader(term.parse().unwrap()),
            Some((_, term)) => Role::Follower(term.parse().unwrap()),
            None => Role::None,
        }
    }
}

/// A running process.
#[derive(Debug, Clone, Copy)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Program {
    pub content: Content,
    /// The version of the bound Services' endpoints.
    pub backends: Option<u8>,
    pub started_with: Edit,
    pub started_at: Duration,
    /// When the program loaded its edit.
    pub loaded_at: Duration,
    /// When the program finishes its startup. `None` afterward.
    pub up_at: Option<Duration>,
    pub reloads_at: Option<Duration>,
    /// When the program exits after a stop signal.
    pub stops_at: Option<Duration>,
    /// Whether kubesup is draining or stopping the program.
    pub is_leaving: bool,
    pub has_passed_last_check: bool,
    pub has_been_healthy: bool,
    /// Whether a reload has found the program promoted.
    pub has_led: bool,
    /// Whether the last reload had another role, which the program refused without reporting that.
    pub has_ignored_role: bool,
    /// The role with which the program last passed a health check.
    pub passed_as: Role,
    /// Since when the program has responded only to SIGKILL.
    pub hung_since: Option<Duration>,
}

/// The content of the ConfigMap, named after its effect on a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Edit {
    Old,
    New,
    Newer,
    /// It works, but is too large for the state object.
    Huge,
    /// It works. As a template, it lists the peers.
    ListsPeers,
    /// It works, but exists only in a forged state.
    Forged,
    /// The program is unhealthy with the image `V1`.
    NeedsV2,
    /// A program starts with it, but refuses it on a reload.
    StartOnly,
    /// The program becomes unhealthy 5 s before the end of its second stability window.
    SlowlyHarmful,
    /// A running program reloads it and works, but a new process exits. The check passes it.
    ReloadOnly,
    /// A running program reloads it and works, but a program that starts with it is unhealthy until it restarts.
    WrongPort,
    /// A promoted program makes no progress, and fails its health check. Followers work, and the check passes it.
    HangsLeader,
    /// A program exits when it loads the leader's files. Followers work, and the check passes it.
    CrashesLeader,
    /// As `CrashesLeader`, but the check rejects the leader's files.
    RejectedAsLeader,
    /// The check rejects it.
    Rejected,
    /// The document does not parse.
    Invalid,
    /// A start exits, a confirming reload fails, and a signal has no effect.
    Typo,
    Unhealthy,
    /// The program passes kubesup's checks, but the kubelet finds the Pod unready.
    Unready,
    /// The container is OOM-killed after 8 s.
    OutOfMemory,
}

/// The names that the ConfigMap can have.
pub const NAMES: [&str; 2] = ["web", "web-renamed"];

static REVISIONS: LazyLock<Vec<(Edit, usize, ConfigMapRevision)>> = LazyLock::new(|| {
    use Edit::*;
    let good = [
        Old, New, Newer, Huge, ListsPeers, Forged, NeedsV2, StartOnly,
    ];
    let bad = [
        SlowlyHarmful,
        ReloadOnly,
        WrongPort,
        HangsLeader,
        CrashesLeader,
        RejectedAsLeader,
        Rejected,
        Invalid,
        Typo,
        Unhealthy,
        Unready,
        OutOfMemory,
    ];
    let mut revisions = Vec::new();
    for edit in good.into_iter().chain(bad) {
        let value = match edit {
            Huge => format!("edit = 'Huge' #{}", "x".repeat(MAX_STORED_BYTES - 21)),
            ListsPeers => "edit = 'ListsPeers' #{{len svc.members}}".to_owned(),
            Invalid => "edit = Invalid".to_owned(),
            _ => format!("edit = '{edit:?}'"),
        };
        for (index, name) in NAMES.iter().enumerate() {
            let data = [("a.toml".to_owned(), value.as_bytes().into())];
            let contents = [((*name).to_owned(), data.into())];
            revisions.push((edit, index, ConfigMapRevision::new(contents.into())));
        }
    }
    revisions
});

impl Edit {
    /// Returns the edit in a configuration file.
    pub fn parse(file: &[u8]) -> Edit {
        let line = file.split(|byte| *byte == b'#').next().unwrap();
        let mut all = REVISIONS.iter();
        all.find(|it| it.2.contents()[NAMES[it.1]]["a.toml"].starts_with(line))
            .unwrap()
            .0
    }

    pub fn of(revision: ConfigMapRevisionId) -> Edit {
        let mut all = REVISIONS.iter();
        all.find(|it| it.2.id() == revision).unwrap().0
    }

    /// Returns the revision of the ConfigMap with this index in [`NAMES`].
    pub fn config_maps(self, name: usize) -> ConfigMapRevision {
        let mut all = REVISIONS.iter();
        let found = all.find(|it| (it.0, it.1) == (self, name));
        found.unwrap().2.clone()
    }

    /// Returns whether a program that starts with the edit exits.
    pub fn prevents_start(self) -> bool {
        matches!(self, Edit::Typo | Edit::Rejected | Edit::ReloadOnly)
    }

    /// Returns whether only a promoted program fails with the edit.
    pub fn harms_only_leader(self) -> bool {
        matches!(
            self,
            Edit::HangsLeader | Edit::CrashesLeader | Edit::RejectedAsLeader
        )
    }

    /// Returns whether no program passes the stability window with the edit.
    pub fn is_bad(self) -> bool {
        self >= Edit::Rejected
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Image {
    V1,
    V2,
    /// It is healthy only with [`Edit::NeedsV2`].
    StrictV2,
    /// It is never healthy.
    Broken,
    /// Its Pods stay Pending.
    Missing,
}

impl Image {
    /// Returns whether a program that has just loaded the edit is healthy.
    pub fn accepts(self, edit: Edit) -> bool {
        match self {
            _ if matches!(edit, Edit::Rejected | Edit::Typo | Edit::Unhealthy) => false,
            Image::V1 => edit != Edit::NeedsV2,
            Image::V2 => true,
            Image::StrictV2 => edit == Edit::NeedsV2,
            Image::Broken | Image::Missing => false,
        }
    }
}

/// A Pod template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Template {
    pub image: Image,
    /// The index of the ConfigMap in [`NAMES`].
    pub name: usize,
    /// The number of times that `kubectl rollout restart` has run.
    pub restarts: u8,
}

impl Template {
    pub fn id(self) -> TemplateId {
        TemplateId::of(format!("{self:?}"))
    }

    pub fn hash(self) -> String {
        format!("{}x{}x{}", self.image as u8, self.name, self.restarts)
    }
}

/// How the service applies an edit to a running program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Reload {
    Confirming,
    /// The hook succeeds even if the program loads nothing, like a hook that only runs `kill`.
    Blind,
    Signal,
    Restart,
}

/// The setting through which the program gets the Secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SecretSource {
    /// A change needs a restart.
    Env,
    Files,
    /// The kubelet writes a volume, so any reload loads a change.
    Watch,
}
