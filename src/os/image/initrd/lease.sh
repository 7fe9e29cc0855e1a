#!/bin/sh
# Called by udhcpc during a network boot. The boot server is on the same link, so the machine needs no router.
# shellcheck disable=SC2154 # udhcpc sets interface, ip and mask.
[ "$1" = bound ] || exit 0
busybox ip address add "$ip/${mask:-24}" dev "$interface"
busybox ip route add 224.0.0.1 dev "$interface"
