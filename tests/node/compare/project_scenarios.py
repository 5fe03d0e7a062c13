"""The situations in which a new project from `kubesup init` must be at least as safe as plain kustomize.

The project keeps the settings and the probes that `init` wrote. By default, it has three replicas and a TCP check.
The conditions in scenarios.py apply, with the way `kustomize` as the control.

The `project-bind-*` scenarios add only the snippets of the bind guide, and allow no failed request. The
`project-reload-*` scenarios reload a template after an edit of a value.
"""

from project_bind_trial import ProjectBindTrial
from project_images import SETTING
from project_trial import FIRST, GATE_TIMEOUT, ProjectTrial, Release
from trial import KUBESUP_ONLY, PROJECT_WAYS, Gate, Way, scenario

TYPO = "no_such_directive"
# The program is healthy and its revision is stable after this time.
CRASH_INTERVAL = 80
# Kills nginx 5 seconds after its file gets the value "crash".
CRASH_WRAPPER = """(
  while sleep 0.5; do case `cat "$0"` in *crash*) break; esac; done
  sleep 5; kill -KILL `cat /tmp/nginx.pid`
) & exec"""


def expect_typo_and_deletion(trial: ProjectTrial, release: Release) -> None:
    trial.apply(release)
    trial.expect_failure(mentions=f'unknown directive "{TYPO}"')
    trial.expect_start(trial.delete_pod(trial.old_pods()[0]), FIRST.edit)
    trial.expect_service(FIRST.edit)


@scenario(PROJECT_WAYS, short=True)
def project_release_and_undo(trial: ProjectTrial) -> None:
    """The next image no longer needs a setting, so its release drops it. An undo must restore the setting."""
    first = Release(image="2", setting=SETTING)
    trial.deploy(first)
    trial.apply(Release(image="3", template="2"))
    trial.expect_success()
    trial.undo(first)
    trial.expect_success()


@scenario(PROJECT_WAYS)
def project_template_before_image(trial: ProjectTrial) -> None:
    """The template gains a setting that the current image rejects. The next image follows, and requires it."""
    trial.deploy()
    trial.apply(Release(template="2", setting=SETTING))
    trial.expect_failure(mentions="login.conf")
    trial.apply(Release(image="2", template="2", setting=SETTING))
    trial.expect_success()


@scenario(PROJECT_WAYS)
def project_template_edit_one_replica(trial: ProjectTrial) -> None:
    """The only Pod must keep serving while a slow program starts with the new template."""
    trial.deploy(replicas=1, wrapper="sleep 10; exec")
    trial.apply(Release(template="2"))
    trial.expect_success()


@scenario(PROJECT_WAYS)
def project_value_edit(trial: ProjectTrial) -> None:
    """The project has no reload, so each program restarts once."""
    trial.deploy()
    trial.allow_program_restarts(3)
    trial.apply(Release(value="2"))
    trial.expect_success()


@scenario(PROJECT_WAYS)
def project_reload_value(trial: ProjectTrial) -> None:
    """A reloaded value. The target is 35 s, which a busy machine can miss, so the table only reports the time."""
    trial.deploy(http=True, reload=True)
    trial.time_release(Release(value="2"))
    if trial.way is Way.KUBESUP:
        trial.expect_same_containers()


def expect_stop_at_canary(trial: ProjectTrial, value: str, cause: str, harm_seconds: int) -> None:
    """Applies a value that passes the check and the reload, and can then harm one of three Pods for some time."""
    trial.allow_errors(harm_seconds / 3, because="the canary serves requests until kubesup detects the harm")
    files = [trial.file(pod, "/kubesup/svc/app/config/nginx.conf") for pod in trial.pods()]
    written = {file: file.stat().st_mtime_ns for file in files}
    trial.apply(Release(value=value))
    trial.expect_gate(Gate.FAILED, mentions=cause, seconds=GATE_TIMEOUT)
    trial.expect_serving(FIRST.edit)
    edited = sum(file.stat().st_mtime_ns != before for file, before in written.items())
    trial.expect(edited == 1, f"the edit reaches one Pod, not {edited}")
    trial.expect_same_containers()
    trial.expect_start(trial.delete_pod(trial.pods()[0]), FIRST.edit)


@scenario(KUBESUP_ONLY)
def project_reload_errors(trial: ProjectTrial) -> None:
    trial.deploy(http=True, reload=True)
    expect_stop_at_canary(trial, "2; return 500", cause="status 500", harm_seconds=15)


@scenario(KUBESUP_ONLY)
def project_reload_hang(trial: ProjectTrial) -> None:
    """nginx delays each response by a minute. Three checks need longer to time out than the window lasts."""
    trial.deploy(http=True, reload=True)
    value = "2; location ~ / { auth_basic closed; auth_basic_user_file /dev/null; } auth_delay 60s"
    expect_stop_at_canary(trial, value, cause="timed out", harm_seconds=35)


@scenario(KUBESUP_ONLY, short=True)
def project_reload_crash(trial: ProjectTrial) -> None:
    trial.deploy(http=True, reload=True, wrapper=CRASH_WRAPPER)
    trial.allow_program_restarts(1)
    expect_stop_at_canary(trial, "crash", cause="SIGKILL", harm_seconds=15)


@scenario(PROJECT_WAYS)
def project_template_typo(trial: ProjectTrial) -> None:
    trial.deploy()
    expect_typo_and_deletion(trial, Release(setting=f"{TYPO};"))


@scenario(PROJECT_WAYS, short=True)
def project_value_typo(trial: ProjectTrial) -> None:
    """The canary's program restarts with the typo, and again after the rollback."""
    trial.deploy()
    trial.allow_program_restarts(2)
    expect_typo_and_deletion(trial, Release(value=f"2; {TYPO}"))


@scenario(PROJECT_WAYS)
def project_image_template_and_value(trial: ProjectTrial) -> None:
    """No Pod may combine the new value with the old release, or the old value with the new release."""
    trial.deploy(http=True)
    release = Release(image="2", template="2", value="2", setting=SETTING)
    trial.apply(release)
    trial.expect_success()
    served = [trial.edits_served_by(pod) for pod in trial.original_pods + trial.pods()]
    trial.expect(served == [{FIRST.edit}] * 3 + [{release.edit}] * 3, f"each Pod serves only its release: {served}")


@scenario(KUBESUP_ONLY)
def project_periodic_crash(trial: ProjectTrial) -> None:
    """Kubernetes must count the first crash, so that the cluster's alerts fire."""
    trial.create(replicas=1, wrapper=f"exec timeout {CRASH_INTERVAL}")
    pod = trial.wait_until("the Pod is Ready", lambda: [pod for pod in trial.pods() if pod.is_ready])[0]
    trial.wait_until("the container restarts", lambda: trial.current(pod).restarts, seconds=3 * CRASH_INTERVAL)
    container = trial.read(pod)["status"]["containerStatuses"][0]
    trial.expect(container["lastState"]["terminated"]["exitCode"] == 124, "the container has the exit code of timeout")


@scenario(KUBESUP_ONLY)
def project_forged_state(trial: ProjectTrial) -> None:
    """A compromised Pod can give a new Pod forged values, but no hook and no template under any name."""
    trial.deploy()
    attacker, victim, _ = trial.pods()
    volumes = trial.read(attacker)["spec"]["volumes"]
    mounted = [volume["configMap"]["name"] for volume in volumes if "configMap" in volume]
    hook = {"init": "#!/bin/sh\ntouch /tmp/forged\n"}
    template = {"nginx.conf": Release(template="forged").nginx_conf}
    forged = {name: hook if "-hooks" in name else template for name in ["app-hooks", "app-templates", *mounted]}
    trial.forge_state(attacker, forged | {"app-values": {"values.toml": 'value = "forged"'}})

    pod = trial.delete_pod(victim)
    trial.wait_until(f"{pod.name} is Ready", lambda: trial.current(pod).is_ready)
    trial.expect(not trial.file(pod, "/tmp/forged").exists(), "the forged hook does not run")
    # The forged value shows that the Pod has loaded the copy.
    trial.expect_start(pod, Release(value="forged").edit)


# The proxy of the bind guide. No request to `web` may fail.


@scenario(KUBESUP_ONLY)
def project_bind_new_port(trial: ProjectBindTrial) -> None:
    trial.deploy_proxy()
    patch = "--patch=spec: {ports: [{name: metrics, port: 9102}]}"
    first = trial.kubectl("patch", "service/web", patch, "--output=jsonpath={.spec.ports[0].name}")
    trial.expect(first == "metrics", "the Service lists the new port first")
    trial.stop_backend_pods("web", "rollout", "restart")
    trial.expect_success()


@scenario(KUBESUP_ONLY, short=True)
def project_bind_update_while_empty(trial: ProjectBindTrial) -> None:
    trial.deploy_proxy()
    trial.stop_backend_pods("admin", "scale", "--replicas=0")
    trial.stop_backend_pods("web", "rollout", "restart")
    trial.expect_success()


@scenario(KUBESUP_ONLY)
def project_bind_start_while_empty(trial: ProjectBindTrial) -> None:
    trial.deploy_proxy()
    trial.stop_backend_pods("admin", "scale", "--replicas=0")
    for pod in trial.pods():
        trial.expect_start(trial.delete_pod(pod), "web")
    trial.expect_success()
    trial.expect_admin(None)
    trial.kubectl("scale", "deployment/admin", "--replicas=1")
    trial.expect_admin("admin")


@scenario(KUBESUP_ONLY)
def project_bind_typo_while_empty(trial: ProjectBindTrial) -> None:
    """The loop that reads the value renders nothing, so only the spare server shows the typo to the canary."""
    trial.deploy_proxy()
    trial.stop_backend_pods("admin", "scale", "--replicas=0")
    trial.expect_success()
    trial.apply_values('admin_fails = "typo"\n')
    trial.expect_gate(Gate.FAILED, mentions="max_fails=typo", seconds=GATE_TIMEOUT)
    trial.kubectl("scale", "deployment/admin", "--replicas=1")
    trial.expect_admin("admin")
    trial.expect_start(trial.delete_pod(trial.pods()[0]), "web")
    trial.expect_admin("admin")


@scenario(KUBESUP_ONLY)
def project_bind_renamed_port(trial: ProjectBindTrial) -> None:
    trial.deploy_proxy()
    trial.kubectl("patch", "service/admin", "--patch=spec: {ports: [{name: renamed, port: 80}]}")
    trial.stop_backend_pods("web", "rollout", "restart")
    trial.expect_admin("admin")
    trial.expect_gate(Gate.FAILED, mentions=r"/admin from its ports \(renamed\)")
    log = trial.kubectl("logs", trial.pods()[0].name)
    for text in ("nginx.conf, line", "cfg.http for a member", "a new Pod cannot start: bind admin"):
        trial.expect(text in log, f'the log has "{text}"')
    trial.kubectl("annotate", "service/admin", "kubesup.dev/export.http=8080")
    trial.expect_start(trial.delete_pod(trial.pods()[0]), "web")
    trial.expect_success()
    trial.expect_admin("admin")
