#!/bin/sh
# sh -c SCRIPT SCRIPT RULE COMMAND...
# Runs a command as root where programs of another architecture can be executed. RULE is a file of binfmt.d. It is
# registered in a new user namespace (Linux 6.7), so nothing changes for the rest of the machine.
set -eu

case ${MUSTER_EMULATOR_STEP:-start} in
start)
  # Only a process outside of the namespace can map more than one user into it.
  outside=$(readlink /proc/$$/ns/user)
  (
    while [ "$(readlink /proc/$$/ns/user)" = "$outside" ]; do sleep 0.05; done
    for map in gid_map uid_map; do echo '0 0 65536' >/proc/$$/$map || kill $$; done
  ) &
  MUSTER_EMULATOR_STEP=unmapped exec unshare --user sh -c "$0" "$0" "$@"
  ;;
unmapped)
  until [ "$(id -u)" = 0 ]; do sleep 0.05; done
  MUSTER_EMULATOR_STEP=mapped exec unshare --mount sh -c "$0" "$0" "$@"
  ;;
mapped)
  if ! mount -t binfmt_misc none /proc/sys/fs/binfmt_misc; then
    echo "E: this kernel needs the emulator registered for the whole machine: run 'systemctl restart systemd-binfmt'" >&2
    exit 1
  fi
  grep '^:' "$1" >/proc/sys/fs/binfmt_misc/register
  shift
  exec "$@"
  ;;
esac
