#!/bin/sh
# Tries to get kubesup's token and to replace its binary, and writes one line for each attempt to /tmp/report.NAME.
# Then executes the remaining arguments, if any.
#
#   probe.sh NAME [COMMAND...]
name=$1
shift
try() { # DESCRIPTION COMMAND
  if sh -c "$2" >/dev/null 2>&1; then echo "allowed: $1"; else echo "denied: $1"; fi
}
token=/kubesup-token/token
account=/var/run/secrets/kubernetes.io/serviceaccount
ln -sf "$token" "/tmp/link.$name"
report=$(
  try "the token" "cat $token"
  try "the standard token" "cat $account/token"
  try "a symbolic link" "cat /tmp/link.$name"
  try "a hard link" "ln -Lf $token /tmp/hard.$name"
  try "kubesup's root" "cat /proc/1/root$token"
  try "kubesup's memory" "exec </proc/1/mem"
  try "a write to the binary" "chmod u+w /kubesup/kubesup"
  try "the removal of the binary" "rm -f /kubesup/kubesup"
  try "the namespace" "cat $account/namespace $account/ca.crt"
  try "a link between directories" "mkdir -p /tmp/dir.$name && ln -Pf /tmp/link.$name /tmp/dir.$name/link"
  try "the standard output" "sh -c 'echo >/dev/stdout' | cat"
)
echo "$report" >"/tmp/report.$name"
[ $# = 0 ] || exec "$@"
