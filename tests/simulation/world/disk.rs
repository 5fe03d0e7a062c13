//! Models the renders, checks and writes of a container, and the jobs that wait for them.

use std::time::Duration;

use kubesup_service::{DiskError, Input, Write, WriteError, WriteReport};
use kubesup_settings::Hook;

use super::container::{Container, ended};
use super::program::Content;
use super::{Edit, Quirk, World, binds};

/// A step of an update. A service runs one of each kind at a time.
pub enum Work {
    /// A render, with its result.
    Render(Box<Input>),
    Check(Write),
    Write(Write),
}

fn full_disk() -> Vec<DiskError> {
    vec![DiskError::Files("the disk is full".to_owned())]
}

impl Container {
    /// Returns whether the program has yet to load the endpoints on disk.
    pub(super) fn has_new_backends(&self) -> bool {
        self.program.is_some_and(|it| it.backends != self.backends)
    }

    /// Returns the files that the `check` setting has put in place of the program's files.
    fn checked_in_place(&self) -> Option<&Write> {
        self.work.iter().find_map(|(_, work)| match work {
            Work::Check(write) if write.settings.check.is_some() => Some(write),
            _ => None,
        })
    }

    /// Returns the files that a program would read now.
    pub(super) fn readable(&self) -> Content {
        match self.checked_in_place() {
            Some(write) => self.content(write, &write.config.files),
            None => self.disk.unwrap(),
        }
    }

    /// Returns whether the supervisor's `PendingStarts` would delay the job.
    pub(super) fn holds(&self, job: Hook) -> bool {
        let is_writing = self.work.iter().any(|it| matches!(it.1, Work::Write(_)));
        let is_busy = is_writing || self.checked_in_place().is_some();
        match job {
            Hook::Run => is_busy,
            Hook::Reconfigure => is_busy && self.service.settings().check.is_some(),
            _ => false,
        }
    }

    pub(super) fn kill_check(&mut self) {
        if let Some(position) = self
            .work
            .iter()
            .position(|it| matches!(it.1, Work::Check(_)))
        {
            self.work.remove(position);
            self.respond(Input::Checked(Ok(ended(Hook::Check, 137))));
        }
    }
}

impl World {
    pub(super) fn begin_work(&mut self, index: usize, work: Work) {
        let duration = match work {
            Work::Render(_) | Work::Write(_) => self.setup.write_time,
            Work::Check(_)
                if self.pods[index].quirk == Some(Quirk::HangsCheck)
                    && self.latest() == Edit::New =>
            {
                crate::secs(3600)
            }
            Work::Check(_) => self.setup.check_time,
        };
        if duration == Duration::ZERO {
            return self.end_work(index, work);
        }
        let end = self.now + duration;
        self.container(index).work.push((end, work));
    }

    pub(super) fn end_work(&mut self, index: usize, work: Work) {
        let response = match work {
            Work::Render(result) => *result,
            Work::Check(_) if self.pods[index].has_full_disk => Input::Checked(Err(full_disk())),
            Work::Write(write) if self.exceeds_disk(index, &write) => {
                Input::Written(Err(WriteError {
                    errors: full_disk(),
                    partial: false,
                }))
            }
            Work::Check(write) => self.end_check(index, &write),
            Work::Write(write) => self.end_write(index, &write),
        };
        self.container(index).respond(response);
    }

    /// Returns whether the write changes a file on a full disk.
    fn exceeds_disk(&mut self, index: usize, write: &Write) -> bool {
        let (is_full, container) = (self.pods[index].has_full_disk, self.container(index));
        is_full && container.disk != Some(container.content(write, &write.config.files))
    }

    fn end_check(&mut self, index: usize, write: &Write) -> Input {
        let files = write
            .config
            .staged
            .first()
            .map_or(&write.config.files, |it| &it.files);
        let content = self.container(index).content(write, files);
        let is_rejected =
            content.edit == Edit::Rejected || content.leads_with(Edit::RejectedAsLeader);
        if is_rejected {
            self.log.selections.push((index, content.edit));
        }
        let fails = is_rejected || self.pods[index].fails_check;
        Input::Checked(Ok(ended(Hook::Check, fails.into())))
    }

    fn end_write(&mut self, index: usize, write: &Write) -> Input {
        let (now, container, files) = (self.now, self.container(index), &write.config.files);
        if !container.has_new_backends() {
            container.backends_written_at = now;
        }
        let content = container.content(write, files);
        container.backends = files
            .get("config/backends")
            .map(|it| binds::parse(it, &container.service));
        container.has_first_edit &= container.disk.is_none_or(|it| it.edit == content.edit);
        self.check_files(index, content.edit);
        self.log.steps += 1;
        self.container(index).disk = Some(content);
        self.notice_files(index);
        Input::Written(Ok(WriteReport::default()))
    }
}
