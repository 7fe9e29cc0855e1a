#!/bin/sh
# Takes restic snapshots while pods are frozen. It needs no agent to thaw them.
#
#   snapshot.sh bounded CGROUPS SECONDS [REPOSITORY PASSWORD_FILE DIRECTORY FLAG REST]...
#   snapshot.sh thaw CGROUPS
#
# CGROUPS is a file with one path in each line. With 0 seconds, there is no limit. FLAG is one of restic, or
# --clone=PATH for a reflink copy instead. If REST is `rest` and the directory changes meanwhile, the exit code is 75.
# PASSWORD_FILE.place says where restic finds the repository, and PASSWORD_FILE.flags has one of its flags in each line.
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

# Passes restic's messages on. It would retry a file that does not fit for 15 minutes, or hang, so that ends the pass.
relay() {
  while IFS= read -r line; do
    printf '%s\n' "$line" >&2
    case $line in
      'Save('*'no space left on device'* | 'Save('*'disk quota exceeded'*) kill -s KILL 0 ;;
    esac
  done
}

save() {
  { code=$({ { "$@" 2>&1 >&3 4>&-; echo $? >&4; } | relay; } 4>&1); } 3>&1
  return "$code"
}

back_up() {
  repository=$1 files=$2 directory=$3 flag=$4
  set --
  while IFS= read -r line || [ -n "$line" ]; do set -- "$@" "$line"; done <"$files.flags"
  flock "$repository" restic --repository-file "$files.place" --password-file "$files" "$@" --json --quiet backup "$flag" "${directory##*/}"
}

# 3 means that restic could not read some file. The caller decides about that.
save_all() {
  status=0
  while [ $# -gt 0 ]; do
    cd "${3%/*}" || return 1
    case $4 in
      --clone=*) cp -aT --reflink=always "$3" "${4#*=}" ;;
      *) save back_up "$@" ;;
    esac || status=$?
    [ "$status" = 0 ] || [ "$status" = 3 ] || break
    shift 5
  done
  return "$status"
}

# A file that is dated more than a minute ahead was written under a wrong clock, and not just now. Without GNU find,
# the backup is taken unchecked.
have_rested() {
  find "$groups" -newerct '1 minute' >/dev/null 2>&1 || return 0
  while [ $# -gt 0 ]; do
    if [ "$5" = rest ]; then
      changed=$(find "$3" -cnewer "$groups" ! -newerct '1 minute' -print -quit) && [ -z "$changed" ] || return 1
    fi
    shift 5
  done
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
    touch "$groups" || exit 1
    save_all "$@"
    saved=$?
    have_rested "$@" || exit 75
    are_frozen || { echo 'another program has thawed a pod' >&2 && exit 1; }
    exit "$saved"
    ;;
esac
