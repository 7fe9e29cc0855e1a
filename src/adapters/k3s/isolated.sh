#!/bin/sh
# Usage: ADDRESS RESULT COMMAND...
# Runs in a network namespace of its own. Runs the command once, with this address, and keeps its output in RESULT.
address=$1 result=$2
shift 2
trap 'kill "$child"; wait "$child"; exit' TERM
{ ip link set lo up && ip address add "$address/32" dev lo && exec "$@"; } >"$result.running" 2>&1 &
child=$!
wait "$child"
mv "$result.running" "$result"
