#!/bin/sh
# Without a terminal, a command gets no SIGHUP when the connection closes, so it watches for the end of stdin.
exec 3<&0
"$@" </dev/null 3<&- & command=$!
{ while read -r _; do :; done <&3; kill $command; } >/dev/null 2>&1 & watch=$!
exec 3<&-
wait $command; code=$?
kill $watch
exit $code
