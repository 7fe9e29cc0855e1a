#!/bin/sh
# Runs the program $1 with Node, as a user who may open the agent's socket $2.
socket=${2:-${MUSTER_SOCKET:-$MUSTER_ROOT/run/muster/agent.sock}}
# The Debian package has its Node in /usr/lib/muster, and the single executable is one itself.
PATH=$PATH:/usr/lib/muster:/opt/muster/node_modules/.bin
node=$(command -v node || command -v muster) || exit 96
[ -w "$socket" ] && exec "$node" -e "$1" "$socket"
root=
if [ "$(id -u)" != 0 ]; then root="sudo -n"; $root true || exit 97; fi
exec $root "$node" -e "$1" "$socket"
