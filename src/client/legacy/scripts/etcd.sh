#!/bin/sh
# One request to the JSON gateway of the machine's etcd.
cd /var/lib/rancher/k3s/server/tls/etcd &&
curl --silent --show-error --fail --max-time 30 --noproxy '*' --cacert server-ca.crt --cert client.crt --key client.key \
  --data "$2" "https://127.0.0.1:2382/v3/$1"
