#!/usr/bin/env bash
# Records the README's terminal session on a real node: a bad edit to the demo stops at the canary.
# Requires termtosvg. Called by `make recording`.
#
#   tests/node/record.sh OUT.svg
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP:?}"
PATH=$(dirname "$KUBECTL"):$(dirname "$NODE_KUBESUP"):$PATH

if [ "$1" = --session ]; then
  run() { # COMMAND
    printf '\e[1m$ %s\e[0m\n' "$1"
    # The pauses give the viewer time to read.
    sleep 1
    eval "$1" || echo "(exit status $?)"
    sleep 2
  }
  run "kubectl get pods"
  run "kubectl patch configmap demo-config -p '{\"data\": {\"server.port\": \"9631\"}}'  # a port that is in use"
  run "kubesup rollout status statefulset/demo --wait"
  # Let the canary become ready with the stable revision.
  sleep 5
  run "kubesup rollout status statefulset/demo"
  run "kubectl get pods"
  exit
fi

kubectl apply -f "$root/examples/demo"
kubectl rollout status statefulset/demo --timeout=2m
kubesup rollout status statefulset/demo --wait --timeout 2m
# termtosvg stops at the end of its input, so give it a pipe that stays open.
mkfifo "$NODE_WORK/input"
termtosvg "$1" --command "$0 --session" --screen-geometry 110x30 --template base16_default_dark --loop-delay 8000 \
  0<>"$NODE_WORK/input"
