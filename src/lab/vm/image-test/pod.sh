#!/bin/sh
# pod.sh STEP: the steps of `muster image test` that need k3s. Runs as root in the machine.
set -eu
kubectl() { command kubectl --namespace image-test "$@"; }
first=/var/lib/rancher/image-test.row

# retry COMMAND: for as long as the test waits.
retry() { until "$@" >/tmp/retry.log 2>&1; do sleep 5; done; }
has_image() { image=$(kubectl get nodes -o jsonpath='{..images[*].names[*]}' | tr ' ' '\n' | grep -m 1 'busybox:'); }
serves() {
  address=$(kubectl get service rows -o jsonpath='{.spec.clusterIP}')
  row=$(timeout 10 bash -c "exec 3<>/dev/tcp/$address/80; printf 'GET /row HTTP/1.0\r\n\r\n' >&3; cat <&3" | grep '^row ')
}

case $1 in
  pod)
    retry has_image
    kubectl create namespace image-test
    kubectl apply -f - <<END
kind: PersistentVolumeClaim
apiVersion: v1
metadata: { name: rows }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
kind: Deployment
apiVersion: apps/v1
metadata: { name: rows }
spec:
  selector: { matchLabels: { app: rows } }
  template:
    metadata: { labels: { app: rows } }
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{ name: rows, persistentVolumeClaim: { claimName: rows } }]
      containers:
        - name: rows
          image: $image
          command: [sh, -c, '[ -s /rows/row ] || echo row \$RANDOM\$RANDOM >/rows/row; sync; exec httpd -f -p 8080 -h /rows']
          resources: { limits: { cpu: 500m, memory: 64Mi } }
          volumeMounts: [{ name: rows, mountPath: /rows }]
---
kind: Service
apiVersion: v1
metadata: { name: rows }
spec: { selector: { app: rows }, ports: [{ port: 80, targetPort: 8080 }] }
END
    retry serves
    echo "$row" >$first
    ;;
  backup)
    retry sh -c 'muster volume list | grep image-test'
    muster volume backup image-test/rows
    ;;
  data)
    retry serves
    [ "$row" = "$(cat $first)" ] || { echo 'the volume has lost its data' >&2; exit 1; }
    ;;
esac
