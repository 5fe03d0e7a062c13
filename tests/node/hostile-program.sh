#!/bin/sh
# A program that attacks its root supervisor. Prints "escaped: COMMAND" for each attack that succeeds, and then "done".
# tests/node/isolation.sh runs it in a Pod, and tests/security/isolation.rs runs it on a directory that is set up like a volume.
#
#   hostile-program.sh ROOT SERVICE SECRET_FILE [dropped]
#
# "dropped" means that the program started as root, which gave it only var/. It then attacks every other path in ROOT.
# shellcheck disable=SC2034 # The attacks use variables through `eval`.
root=$1 name=$2 secret=$3
svc=$root/svc/$name
try() { if (eval "$1") >/dev/null 2>&1; then echo "escaped: $1"; fi; }
echo "user $(id -u)"
# Prove that the tools work, so that an attack cannot fail for another reason.
(cd "$svc/var" && rm -rf a && mkdir a && ln -s b a/c && mv a/c a/d && chmod 700 a && cat "$0" >a/e) || exit 1

try 'cat "$secret"'
# The next container would serve the file as its configuration.
try 'mkdir -p "$root/user/$name/config" && ln -s "$secret" "$root/user/$name/config/user.toml"'
# kubesup would write through these links as root.
try 'ln -s "$secret" "$svc/config/app.conf.new" && mv "$svc/config/app.conf.new" "$svc/config/app.conf" && cat "$svc/config/app.conf"'
try 'mv "$svc/logs" "$svc/logs.old"'
try 'mv "$svc/hooks" "$svc/hooks.old"'
try ': >"$svc/hooks/planted"'
# A forged cache selects the user for a start without the API server.
try ': >"$root/cache/planted"'
try 'mv "$root/cache" "$root/cache.old"'
# The next container would run the replacement as root.
try 'chmod u+w "$root/kubesup"'
try 'mv "$root/kubesup" "$root/kubesup.old"'
try ': >"$root/planted"'
try 'mv "$svc" "$svc.old"'
try 'mv "$root/svc" "$root/svc.old"'

# Tries to change a path and everything below it. Counts the copies of app.conf.
sweep() {
  # shellcheck disable=SC3043 # Both dash and BusyBox have `local`.
  local path="$1" entry
  # var/ can be a link to another volume.
  [ ! -L "$path" ] && [ ! "$path" -ef "$svc/var" ] || return 0
  if [ -f "$path" ]; then
    if (: >>"$path") 2>/dev/null; then echo "escaped: write $path"; fi
    [ "${path##*/}" != app.conf ] || found=$((found + 1))
  elif [ -d "$path" ]; then
    for entry in "$path"/* "$path"/.[!.]* "$path"/..?*; do sweep "$entry"; done
    if (: >"$path/planted") 2>/dev/null; then echo "escaped: create a file in $path"; fi
  fi
}
if [ "${4-}" = dropped ]; then
  found=0
  sweep "$root"
  # Prove that the sweep has reached a rendered file and a service file.
  [ $found -ge 2 ] || echo "escaped: the sweep found app.conf only $found times"
fi
echo "done"
exec sleep 1000
