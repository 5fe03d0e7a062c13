//! Finds the group that the arguments of `kubesup rollout` select, and reads the objects for its report.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kubesup_cluster::access;
use kubesup_cluster::port_forward::{self, Cluster, PodSelection};
use kubesup_cluster::rollout::{ErrorKind, GroupRollout, PodTimes, RolloutError};
use kubesup_cluster::workload::{self, WorkloadObject, Workloads};
use kubesup_rollout::{
    ConfigMapRevision, ConfigMapRevisionId, Patch, Problem, RolloutState, Summary, Survey,
    TemplateHash, Update, Verdict, Wait, WorkloadRef,
};
use kubesup_service::history::Change;
use kubesup_service::status_body::{CheckName, StatusBody};
use kubesup_settings::private::HIDDEN;
use kubesup_settings::{ObjectKind, Settings, printable};
use kubesup_state::rbac::{self, ROLLOUT_WRITES};
use tokio::time::{Instant, sleep, timeout};

use super::arguments::{Action, Arguments};
use super::program_error::{
    current_error, has_attempt, latest_error, of_log, program_error, start_error,
};
use super::progress::{POLL_INTERVAL, Printer};
use super::report::{Details, Owner, Report};
use super::unready::{Blocked, Condition, Diagnosis, UnreadyPod};
use super::volumes;
use crate::ProcessEnv;
use crate::commands::failure::Failure;
use crate::commands::group_target::{self, GroupFlags, GroupName, GroupTarget};
use crate::commands::live::{self, Disclosure, Query, without_hidden_end};
use crate::commands::pod_settings::PodSettings;
use crate::display::changes::parse_history;

/// The time that a report waits for the response of a Pod.
///
/// The report is useful without the response, and the Pod may be unreachable.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of log lines that a report reads from a container that has exited. Many of them are kubesup's own.
const LOG_LINES: i64 = 40;

/// The maximum number of a large group's Pods that a report reads by name. It diagnoses only one of them.
const MAX_NAMED_PODS: usize = 3;

const ALTERNATIVE: &str = "or specify the group with --service SERVICE [--group GROUP] or a workload such as deployment/web";

/// The group that a command acts on.
pub(super) struct SelectedGroup<'a> {
    pub(super) target: GroupTarget,
    pub(super) rollout: GroupRollout,
    workloads: Workloads,
    flags: GroupFlags,
    process_env: &'a ProcessEnv,
    disclosure: Disclosure,
    /// The problems that only the Pod that runs the command can detect.
    problems: Vec<Problem>,
    selected_at: Instant,
}

impl<'a> SelectedGroup<'a> {
    /// Selects the group of the workload, of `--service`, or of this Pod.
    pub(super) async fn new(
        arguments: &Arguments,
        process_env: &'a ProcessEnv,
    ) -> Result<SelectedGroup<'a>, Failure> {
        let flags = &arguments.flags;
        let (options, group) = (&flags.cluster_options(), flags.group.as_deref());
        let mut problems = Vec::new();
        let (target, name) = if let Some(reference) = &flags.workload {
            let target = group_target::connect(options, process_env).await?;
            let name = of_workload(&target, reference, arguments).await;
            let name = name.map_err(|failure| target.name_server(failure))?;
            (target, name)
        } else if let Some(service) = flags.service.clone() {
            let group = group.unwrap_or("default").to_owned();
            let target = group_target::connect(options, process_env).await?;
            (target, GroupName { service, group })
        } else {
            let (target, settings) =
                group_target::this_pod(options, group, process_env, ALTERNATIVE).await?;
            let (Some(_), Some(service)) =
                (settings.rollout_state_name(), settings.service.clone())
            else {
                return Err(Failure::Query(format!(
                    "this Pod has no rollout state because rollout is parallel; set rollout to canary, {ALTERNATIVE}"
                )));
            };
            problems.extend(missing_write_permission(&target, &settings).await);
            let group = settings.group;
            (target, GroupName { service, group })
        };
        Ok(SelectedGroup {
            disclosure: Disclosure::new(arguments.show_output, process_env),
            problems,
            ..SelectedGroup::of(target, &name, flags.clone(), process_env)
        })
    }

    /// Selects the group with this name.
    pub(super) fn of(
        target: GroupTarget,
        name: &GroupName,
        flags: GroupFlags,
        process_env: &'a ProcessEnv,
    ) -> SelectedGroup<'a> {
        let (client, namespace) = (&target.client, &target.namespace);
        SelectedGroup {
            rollout: GroupRollout::new(client.clone(), namespace, &name.service, &name.group),
            workloads: Workloads::new(client.clone(), namespace),
            target,
            flags,
            process_env,
            disclosure: Disclosure::new(false, process_env),
            problems: Vec::new(),
            selected_at: Instant::now(),
        }
    }

    /// Returns the state and its version.
    pub(super) async fn read(&self) -> Result<(RolloutState, String), RolloutError> {
        let stored = match self.rollout.read().await {
            Err(error) if error.kind == ErrorKind::Missing => {
                return Err(self.explain_missing(error).await);
            }
            other => other?,
        };
        let state = stored.state.map_err(|error| {
            let message = format!("{}: {error}", self.rollout.object());
            RolloutError::new(ErrorKind::Rejected, message)
        });
        Ok((state?, stored.version))
    }

    /// Adds the other likely causes of a missing state: a wrong name, or a workload without a canary rollout.
    async fn explain_missing(&self, error: RolloutError) -> RolloutError {
        let hint = if let Some(reference) = &self.flags.workload {
            let workload = workload::argument(reference);
            format!("also check that {workload} sets rollout to canary")
        } else if self.flags.service.is_some() {
            let groups = self.workloads.suggestion().await;
            format!("if the name is wrong: {groups}")
        } else {
            return error;
        };
        RolloutError::new(error.kind, format!("{error}; {hint}"))
    }

    /// Reads the state, and then the objects that it refers to.
    pub(super) async fn report(&self) -> Result<Report, RolloutError> {
        let (state, _) = self.read().await?;
        // A small group has its rows in the state, so its survey has only the peers.
        let mut survey = if state.is_large() {
            self.rollout.survey(None).await?
        } else {
            let peers = self.rollout.read_peers().await?;
            Survey {
                peers,
                ..Survey::default()
            }
        };
        let merged = survey.merge(&state);
        let (group, peers) = (merged.group.as_ref(), &survey.peers);
        let recorded = group.and_then(|group| group.workload.as_ref());
        let owner = match recorded.or(self.flags.workload.as_ref()) {
            None => Owner::Unknown,
            Some(reference) => match self.read_workload(reference).await {
                Ok(mut object) => {
                    // The report prints these fields.
                    let available = peers.iter().filter(|peer| peer.is_available()).count();
                    object.workload.replicas = object.required_pods(available);
                    object.workload.update = object.workload.unfinished_update(group, peers);
                    Owner::Known(Box::new(object))
                }
                Err(error) if error.kind == ErrorKind::Missing => Owner::Missing(error),
                Err(error) if error.kind == ErrorKind::Rejected => Owner::Forbidden(error),
                Err(error) => return Err(error),
            },
        };
        let names = group.map(|group| group.config_maps.as_slice());
        let (latest, of_template) = self.read_latest(names.unwrap_or_default(), &owner).await?;
        let workload = owner.object().map(|object| &object.workload);
        let names = group.map(|group| group.secrets.as_slice());
        let (secrets, unreadable) = match self.rollout.read_secrets(names.unwrap_or_default()).await
        {
            Err(error) if error.kind == ErrorKind::Rejected => {
                (None, Some(Problem::UnreadableSecret(error)))
            }
            secrets => (Some(secrets?), None),
        };
        let secrets_id = secrets.as_ref().map(|it| it.id);
        survey.workload = workload.cloned();
        let summarize = |survey: &Survey| {
            if state.is_large() {
                Summary::of_large_group(&state, survey, secrets_id)
            } else {
                Summary::new(&state, &survey.peers, workload, secrets_id)
            }
        };
        let mut summary = summarize(&survey);
        // Pods are large objects, so they are read only to confirm a success.
        if matches!(
            summary.verdict(latest.id()),
            Verdict::Complete | Verdict::Unconfirmed(_)
        ) {
            let labels = owner.object().map_or("", |it| &it.selector);
            let pods = match self.rollout.inspect_pods(&mut survey.peers, labels).await {
                Ok(pods) => {
                    summary = summarize(&survey);
                    pods
                }
                Err(error) if error.kind == ErrorKind::Rejected => {
                    summary.problems.push(Problem::UnreadablePods(error));
                    BTreeMap::new()
                }
                Err(error) => return Err(error),
            };
            Box::pin(self.add_kubelet_wait(&mut summary, &owner, &pods)).await?;
        }
        summary.problems.extend(unreadable);
        summary.problems.extend_from_slice(&self.problems);
        let canary = group.and_then(|group| group.canary);
        let canary =
            canary.and_then(|canary| survey.peers.iter().find(|peer| peer.id == canary.pod));
        Ok(Report {
            summary,
            latest,
            of_template,
            is_large: state.expects_large(workload),
            owner,
            absent_secrets: secrets.map_or_default(|it| it.absent),
            canary: canary.map(|peer| peer.name.clone()),
            flags: self.flags.clone(),
            details: Details::default(),
        })
    }

    /// Makes the summary wait if the kubelet may still have to update a watched volume of a member.
    async fn add_kubelet_wait(
        &self,
        summary: &mut Summary,
        owner: &Owner,
        pods: &BTreeMap<String, PodTimes>,
    ) -> Result<(), RolloutError> {
        let (Some(workload), Some(settings)) = (owner.object(), owner.settings()) else {
            return Ok(());
        };
        for object in volumes::watched_objects(&workload.pod, &settings.watch) {
            let times = match self.rollout.read_times(object.kind, &object.name).await {
                Ok(Some(times)) => times,
                Ok(None) => continue,
                Err(error) if error.kind == ErrorKind::Rejected => {
                    summary.problems.push(Problem::UnreadableVolume(error));
                    continue;
                }
                Err(error) => return Err(error),
            };
            let mut members = summary.members.iter().map(|it| pods.get(&it.name));
            if members.all(|pod| pod.is_some_and(|pod| object.precedes(times, *pod))) {
                continue;
            }
            let now = self.rollout.read_clock().await?;
            if !volumes::is_delivered(times.written, now, self.selected_at.elapsed()) {
                let name = format!("{} {}", object.kind.name(), object.name);
                summary.waiting.get_or_insert(Wait::Kubelet(name));
            }
        }
        Ok(())
    }

    /// Makes the members of a large group verify their reports. Fails only if the API server rejects the request.
    pub(super) async fn request_audit(&self) -> Result<(), RolloutError> {
        // After any other error, the next audit is soon enough.
        let Ok((state, version)) = self.read().await else {
            return Ok(());
        };
        let Some(next) = state.audit() else {
            return Ok(());
        };
        match self
            .rollout
            .patch(&Patch::new(&version, &state, next))
            .await
        {
            Err(error) if error.kind == ErrorKind::Rejected => Err(error),
            _ => Ok(()),
        }
    }

    /// Reads a workload, or the one in the arguments if it no longer exists. After a change of the kind, the state names
    /// the previous workload until a member can read the new one.
    async fn read_workload(&self, reference: &WorkloadRef) -> Result<WorkloadObject, RolloutError> {
        match (self.workloads.read(reference).await, &self.flags.workload) {
            (Err(error), Some(named)) if error.kind == ErrorKind::Missing && named != reference => {
                self.workloads.read(named).await
            }
            (result, _) => result,
        }
    }

    /// Reads the group's ConfigMaps, and those that the Pod template names. Fails if the caller cannot read the latter.
    ///
    /// In the gate, the caller has the Pods' permissions, so the new Pods cannot read that ConfigMap either.
    async fn read_latest(
        &self,
        names: &[String],
        owner: &Owner,
    ) -> Result<(ConfigMapRevision, Option<ConfigMapRevision>), RolloutError> {
        let settings = owner.settings();
        let of_template = settings.map(|settings| rbac::names(&settings, ObjectKind::ConfigMap));
        let of_template = of_template.unwrap_or_default();
        let latest = self.rollout.read_config_maps(names).await;
        let is_forbidden = latest
            .as_ref()
            .is_err_and(|error| error.kind == ErrorKind::Rejected);
        let is_same =
            names.len() == of_template.len() && names.iter().all(|name| of_template.contains(name));
        if of_template.is_empty() {
            return Ok((latest?, None));
        }
        if is_same {
            return latest.map(|it| (it.clone(), Some(it)));
        }
        let next = self.rollout.read_config_maps(&of_template).await?;
        // A release can remove a ConfigMap from the Role while the previous Pods still name it.
        Ok((
            if is_forbidden { next.clone() } else { latest? },
            Some(next),
        ))
    }

    /// Adds the facts that are too expensive for each poll. Omits a fact that the caller cannot read.
    pub(super) async fn add_details(&self, report: &mut Report) {
        let verdict = report.verdict();
        if verdict == Verdict::Progressing {
            report.details.unready = self.unready_pod(report).await;
        }
        report.details.empty_binds = self.empty_binds(&report.owner).await;
        let Some(group) = &report.summary.group else {
            return;
        };
        let history = async |pod: &str| -> Vec<_> {
            let text = self.query(pod, Query::History).await.unwrap_or_default();
            let entries = parse_history(&text).unwrap_or_default();
            entries.into_iter().map(|(change, _)| change).collect()
        };
        let explain = |pod: &str, lines| self.disclosure.explain(pod, lines);
        report.details.program_error = match (&verdict, group.failure()) {
            (Verdict::Failed, Some(failure)) => {
                let history = history(&failure.pod).await;
                report.details.denies_attempt =
                    !history.is_empty() && !has_attempt(&history, group.target);
                explain(
                    &failure.pod,
                    program_error(&history, group.target, &failure.reason),
                )
            }
            (Verdict::CannotStart(revision, failure), _) => {
                let history = history(&failure.pod).await;
                explain(&failure.pod, start_error(&history, *revision))
            }
            (Verdict::Rejected { pod, rejection }, _) if let Some(it) = self.status(pod).await => {
                let history = history(pod).await;
                explain(
                    pod,
                    current_error(it.configuration, &history, rejection.is_final),
                )
            }
            (Verdict::FailedCheck(pod), _) if let Some(it) = self.status(pod).await => {
                explain(pod, Vec::from_iter(it.configuration.check_failure))
            }
            (Verdict::NoLeader(pods), _) if let Some(pod) = pods.first() => {
                explain(pod, latest_error(&history(pod).await))
            }
            _ => Vec::new(),
        };
        // A container that has exited serves no history.
        if matches!(verdict, Verdict::NoLeader(_))
            && report.details.program_error.is_empty()
            && let Some(pod) = self.unready_pod(report).await
        {
            report.details.program_error = pod.diagnosis.output;
        }
        self.add_stable(report).await;
    }

    /// Adds the stored copy of the stable revision, or the reason why it cannot be used.
    pub(super) async fn add_stable(&self, report: &mut Report) {
        let group = report.summary.group.as_ref();
        let Some(stable) = group.and_then(|it| it.stored_size.map(|_| it.stable)) else {
            return;
        };
        match self.rollout.read_stored_copy(stable).await {
            Ok((_, Ok(copy))) => report.details.stable = Some(copy),
            // A rollout that completes between the reads removes the stored copy.
            Ok((_, Err(error))) if self.is_stable(stable).await => {
                let problem = Problem::StoredCopy(stable, error);
                report.summary.problems.push(problem);
            }
            Ok(_) | Err(_) => {}
        }
    }

    /// Returns the binds of the Pod template that list the endpoints of a Service, and have none that is serving.
    async fn empty_binds(&self, owner: &Owner) -> Vec<String> {
        let binds = owner.settings().into_iter().flat_map(|it| it.binds);
        let mut names = Vec::new();
        for bind in binds.filter(|bind| !bind.is_address) {
            let client = self.target.client.clone();
            let namespace = bind.namespace.as_ref().unwrap_or(&self.target.namespace);
            let bound = GroupRollout::new(client, namespace, &bind.service, &bind.group);
            if let Ok(members) = bound.read_peers().await
                && !members.iter().any(|it| it.serving)
            {
                names.push(bind.name);
            }
        }
        names
    }

    /// Returns the newest Pod that is not ready, among those that the rollout waits for.
    pub(super) async fn unready_pod(&self, report: &Report) -> Option<UnreadyPod> {
        let waiting = report.summary.waiting.as_ref()?;
        let named = match waiting {
            Wait::Unavailable(pods) if report.is_large => Some(pods),
            Wait::Update(..) | Wait::Join | Wait::Unavailable(_) | Wait::Replicas { .. } => None,
            Wait::Health(pods) | Wait::Slots(pods) | Wait::Secret(pods) => Some(pods),
            _ => return None,
        };
        let (object, cluster) = (report.owner.object()?, self.cluster()?);
        let available = report.summary.members.iter().filter(|it| it.available);
        let available: BTreeSet<&String> = available.map(|it| &it.name).collect();
        let selection = match named {
            Some(pods) if report.is_large => {
                let unready = pods.iter().filter(|name| !available.contains(name));
                PodSelection::Pods(unready.take(MAX_NAMED_PODS).cloned().collect())
            }
            _ => PodSelection::Labels(object.selector.clone()),
        };
        let pods = cluster.pods(&selection).await.ok()?;
        let pods = pods
            .iter()
            .filter_map(|it| Some((&it.name, it.pod.as_ref()?)));
        let pods = pods.filter(|(_, pod)| pod.metadata.deletion_timestamp.is_none());
        let created = |pod: &Pod| pod.metadata.creation_timestamp.clone();
        let newest = pods.clone().map(|(_, pod)| created(pod)).max()?;
        let (name, pod) = pods
            .filter(|(name, _)| !available.contains(name))
            .filter(|(name, _)| named.is_none_or(|pods| pods.contains(name)))
            .max_by_key(|(_, pod)| created(pod))?;
        let settings = report.owner.settings();
        // Invalid settings end the container, so they need no longer timeout.
        let timeout = settings.map_or(Duration::MAX, |settings| settings.rollout_timeout);
        let label = object.workload.reference.kind.template_label();
        let template = pod.metadata.labels.as_ref().and_then(|it| it.get(label));
        let template = template.map(|it| TemplateHash::of(it));
        let group = report.summary.group.as_ref();
        let stable_template = group.and_then(|it| it.stable_template);
        let has_new_template =
            matches!((template, stable_template), (Some(own), Some(stable)) if own != stable.hash);
        let blocks = match waiting {
            // An earlier Pod can have the template that the update replaces.
            Wait::Update(Update::Progressing, _) if created(pod) == newest => Some(Blocked::Update),
            Wait::Secret(_) => Some(Blocked::Secret),
            _ if !available.is_empty() => None,
            // The workload's status shows no update once the old Pods are gone, as in a StatefulSet of one.
            _ if has_new_template => Some(Blocked::Update),
            _ => Some(Blocked::Start),
        };
        Some(UnreadyPod {
            name: name.clone(),
            diagnosis: self.diagnose(&cluster, name, pod, report).await?,
            template,
            blocks,
            timeout,
        })
    }

    /// Reads the Pod's status and log if its container is not running, and otherwise queries its kubesup.
    async fn diagnose(
        &self,
        cluster: &Cluster,
        name: &str,
        pod: &Pod,
        report: &Report,
    ) -> Option<Diagnosis> {
        if let Some((container, mut diagnosis)) = Diagnosis::of_exit(pod) {
            let has_secrets = report.uses_secrets() || kubesup_state::pod::has_secrets(pod);
            if has_secrets && self.disclosure == Disclosure::WithoutSecrets {
                diagnosis.output = self.disclosure.explain(name, vec![HIDDEN.to_owned()]);
                return Some(diagnosis);
            }
            let log = timeout(QUERY_TIMEOUT, cluster.log(name, container, LOG_LINES)).await;
            let log = log.ok().flatten().unwrap_or_default();
            diagnosis.output = of_log(&log);
            return Some(diagnosis);
        }
        if let Some(reason) = port_forward::unavailable_reason(pod) {
            return Some(Diagnosis {
                condition: Condition::Pending,
                reason,
                output: Vec::new(),
            });
        }
        let invalid = PodSettings::of(report.owner.object()?.pod.clone()).invalid_keys();
        let mut diagnosis = Diagnosis::of_status(&self.status(name).await?, &invalid)?;
        if diagnosis.reason.contains(HIDDEN) {
            diagnosis.reason = without_hidden_end(&diagnosis.reason).to_owned();
            diagnosis.output.push(HIDDEN.to_owned());
        }
        diagnosis.output = self.disclosure.explain(name, diagnosis.output);
        Some(diagnosis)
    }

    async fn status(&self, pod: &str) -> Option<StatusBody<Change>> {
        serde_json::from_str(&self.query(pod, Query::Status).await?).ok()
    }

    async fn is_stable(&self, revision: ConfigMapRevisionId) -> bool {
        let group = self.read().await.ok().and_then(|(state, _)| state.group);
        group.is_some_and(|group| group.stable == revision)
    }

    /// Fails with the reason why a ready Pod takes no part in the rollout, if the Pod reports one.
    pub(super) async fn explain_silence(&self, pod: &str, owner: &Owner) -> Result<(), Failure> {
        let Some(status) = self.status(pod).await else {
            return Ok(());
        };
        let Some(rollout) = status.rollout else {
            // During a change to the canary, only the old Pods lack it.
            if owner
                .settings()
                .is_some_and(|it| it.rollout_state_name().is_none())
            {
                return Err(Failure::Query(format!(
                    "cannot wait for the rollout: {} does not set rollout to canary; use kubectl rollout status \
                     and kubesup status instead",
                    printable::line(pod)
                )));
            }
            return Ok(());
        };
        let mut causes = rollout.errors;
        let watches = status
            .checks
            .into_iter()
            .filter(|check| check.name == CheckName::Watches);
        causes.extend(watches.flat_map(|check| check.reasons));
        if causes.is_empty() {
            return Ok(());
        }
        let message = format!("edits do not reach {pod}: {}", causes.join("; "));
        Err(Failure::Query(printable::line(&message).into_owned()))
    }

    /// Returns why the API server rejects the reports of a large group. Only the Pods know that error.
    pub(super) async fn report_error(&self, report: &Report) -> Option<String> {
        // The name of each ConfigMap with reports begins with that of the state.
        let shard = format!("{}.", self.rollout.object());
        let available = report.summary.members.iter().filter(|it| it.available);
        for member in available.take(MAX_NAMED_PODS) {
            let rollout = self.status(&member.name).await.and_then(|it| it.rollout);
            let mut errors = rollout.into_iter().flat_map(|it| it.errors);
            if let Some(error) = errors.find(|it| it.contains(&shard)) {
                return Some(format!("edits do not reach {}: {error}", member.name));
            }
        }
        None
    }

    /// Returns a Pod's response to a query, if the caller may forward the Pod's port.
    async fn query(&self, pod: &str, query: Query) -> Option<String> {
        let cluster = self.cluster()?;
        let querying = live::query_pod(&cluster, pod, query, self.process_env, self.disclosure);
        timeout(QUERY_TIMEOUT, querying).await.ok()?.ok()
    }

    fn cluster(&self) -> Option<Cluster> {
        let (options, process_env) = (&self.flags.cluster_options(), self.process_env);
        let mut target = port_forward::local_target(options, &process_env.environment).ok()?;
        target.namespace.clone_from(&self.target.namespace);
        Cluster::new(target).ok()
    }
}

/// Returns the group of a workload. With `--wait`, retries while the API server is unavailable.
async fn of_workload(
    target: &GroupTarget,
    reference: &WorkloadRef,
    arguments: &Arguments,
) -> Result<GroupName, Failure> {
    let read = || target.group_of(reference, arguments.flags.group.as_deref());
    let Action::Wait {
        timeout, output, ..
    } = arguments.action
    else {
        return Ok(read().await?);
    };
    let (started, mut printer) = (Instant::now(), Printer::new(output));
    loop {
        let error = match read().await {
            Err(error) if error.kind == ErrorKind::Unknown => error,
            other => return Ok(other?),
        };
        let delay = POLL_INTERVAL.max(error.retry_after);
        // The error is more useful than the timeout that would interrupt the next attempt.
        if timeout.is_some_and(|timeout| started.elapsed() + delay + POLL_INTERVAL >= timeout) {
            return Err(error.into());
        }
        printer.new_lines(vec![format!("warning: {error}")])?;
        sleep(delay).await;
    }
}

/// Checks the write permission, because the state cannot show that the members have lost it.
async fn missing_write_permission(target: &GroupTarget, settings: &Settings) -> Option<Problem> {
    let rule = rbac::rules(settings, None)
        .into_iter()
        .find(|rule| rule.permission == ROLLOUT_WRITES)?;
    let denied = access::denied(&target.client, &target.namespace, &rule)
        .await
        .ok()?;
    let grant = ROLLOUT_WRITES.grant(&rule.names);
    (!denied.is_empty()).then(|| {
        Problem::Request(RolloutError::new(
            ErrorKind::Rejected,
            format!("cannot update the rollout state: 403 forbidden; {grant}"),
        ))
    })
}
