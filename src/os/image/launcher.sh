#!/bin/sh
exec /usr/bin/node /usr/lib/muster/muster.js "$@"
