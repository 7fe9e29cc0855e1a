#!/bin/sh
NODE_COMPILE_CACHE=/usr/lib/muster/compiled exec /usr/bin/node /usr/lib/muster/muster.js "$@"
