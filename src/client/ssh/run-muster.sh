#!/bin/sh
# Runs muster as root. $1: the sudo command, $2: a script that runs its arguments, or empty; then muster's arguments.
sudo=$1 wrapper=$2
shift 2
if command -v muster >/dev/null; then set -- muster "$@"
elif [ -e /opt/muster/src/cli/main.ts ]; then
  set -- /opt/muster/node_modules/.bin/node /opt/muster/src/cli/main.ts "$@"
else exit 96; fi
[ -z "$wrapper" ] || set -- sh -c "$wrapper" sh "$@"
root=
if [ "$(id -u)" != 0 ]; then root=$sudo; $root true || exit 97; fi
exec $root "$@"
