#!/bin/sh
# Starts the program with a Node that can run it. On Linux, npm installs one with the package, in its folder or beside it.
# Another one counts if it is new enough.
here=$(dirname "$(readlink -f "$0")")
for node in "$here"/../node_modules/node-linux-*/bin/node "$here"/../../node-linux-*/bin/node "$(command -v node)"; do
  found=$("$node" --version 2>/dev/null)
  case $found in
    v2[4-9].* | v[3-9][0-9].*) exec "$node" "$here/command.js" "$@" ;;
  esac
done
echo "muster: Node 24 or later is required (found: ${found:-none}). Install it, or reinstall muster without --omit=optional." >&2
exit 1
