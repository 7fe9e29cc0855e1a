#!/bin/sh
# With the manifest alone, muster finds the image in its slot and only reboots. It first checks again that etcd keeps
# its quorum.
directory=/run/muster-upgrade
mkdir -p "$directory" && tar -xf - -C "$directory" && muster upgrade --source "dir:$directory" --reboot
