#!/bin/sh
# Runs the script $0 as root, without asking for a password.
root=
if [ "$(id -u)" != 0 ]; then root="sudo -n"; $root true || exit 97; fi
exec $root sh -c "$0" sh "$@"
