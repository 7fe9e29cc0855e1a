#!/bin/sh
# Takes restic snapshots while pods are frozen. It needs no agent to thaw them.
#
#   snapshot.sh bounded CGROUPS SECONDS [REPOSITORY PASSWORD_FILE DIRECTORY FLAG]...
#   snapshot.sh thaw CGROUPS
#
# CGROUPS is a file with one path in each line. With 0 seconds, there is no limit.
verb=$1 groups=$2
shift 2

# $1 for cgroup v2, $2 for v1. A pod may have ended.
set_all() {
  while read -r group; do
    if [ -e "$group/cgroup.freeze" ]; then
      echo "$1" >"$group/cgroup.freeze"
    elif [ -e "$group/freezer.state" ]; then
      echo "$2" >"$group/freezer.state"
    fi
  done <"$groups"
}

are_frozen() {
  while read -r group; do
    [ ! -d "$group" ] || grep -qsx -e 'frozen 1' -e FROZEN "$group/cgroup.events" "$group/freezer.state" || return 1
  done <"$groups"
}

case $verb in
  thaw) set_all 0 THAWED ;;
  bounded)
    seconds=$1
    shift
    trap 'set_all 0 THAWED' EXIT
    # Without an agent, nothing reads this shell's messages.
    trap '' PIPE
    trap 'kill -s KILL -- "$!" "-$!"; exit 143' TERM INT HUP
    timeout --signal KILL "$seconds" sh "$0" frozen "$groups" "$@" &
    wait "$!"
    ;;
  frozen)
    until set_all 1 FROZEN && are_frozen; do sleep 0.01; done
    while [ $# -gt 0 ]; do
      cd "${3%/*}" || exit 1
      flock "$1" restic --repo "$1" --password-file "$2" --no-cache --json --quiet backup "$4" "${3##*/}" || exit
      shift 4
    done
    are_frozen || { echo 'another program has thawed a pod' >&2 && exit 1; }
    ;;
esac
