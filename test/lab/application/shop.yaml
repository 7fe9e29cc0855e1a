# A small shop: `web` takes orders and passes them, by DNS, to `ledger`, which appends them to each of its volumes.
apiVersion: v1
kind: ConfigMap
metadata: { name: shop, namespace: default }
data:
  page: |
    #!/bin/sh
    printf '\r\nok\n'
  dns: |
    #!/bin/sh
    printf '\r\n'
    timeout 2 nslookup -type=a ledger.default.svc.cluster.local. | grep -q '^Name:' && echo ok
  catalogue: |
    #!/bin/sh
    printf '\r\n'
    head -c 10000000 /dev/zero
  download: |
    #!/bin/sh
    printf '\r\n'
    wget -q -O - http://ledger.default.svc.cluster.local./cgi-bin/catalogue | wc -c
  ticker: |
    #!/bin/sh
    printf '\r\n'
    while echo $((tick += 1)); do usleep 100000; done
  follow: |
    #!/bin/sh
    printf '\r\n'
    printf 'GET /cgi-bin/ticker HTTP/1.0\r\n\r\n' | nc ledger.default.svc.cluster.local. 80
  order: |
    #!/bin/sh
    printf '\r\n'
    timeout 2 wget -q -O - "http://ledger.default.svc.cluster.local./cgi-bin/append?$QUERY_STRING"
  append: |
    #!/bin/sh
    printf '\r\n'
    cd /volumes || exit
    for volume in *; do echo "$QUERY_STRING" >>"$volume/orders" || exit; done
    echo ok *
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: default }
spec:
  replicas: 2
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      # As process 1, httpd ignores SIGTERM. So it serves on while the nodes drop its endpoint.
      terminationGracePeriodSeconds: 3
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: web } } }
      containers:
        - name: web
          image: busybox:lab
          command: [httpd, -f, -h, /www]
          readinessProbe: { tcpSocket: { port: 80 }, periodSeconds: 2 }
          volumeMounts: [{ name: scripts, mountPath: /www/cgi-bin }]
      volumes: [{ name: scripts, configMap: { name: shop, defaultMode: 493 } }]
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: default }
spec: { type: LoadBalancer, selector: { app: web }, ports: [{ port: 8080, targetPort: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: ledger, namespace: default }
spec: { selector: { app: ledger }, ports: [{ port: 80 }] }
---
# Shows the client whether DNS works for the pods of each node.
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: resolver, namespace: default }
spec:
  selector: { matchLabels: { app: resolver } }
  template:
    metadata: { labels: { app: resolver } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: resolver
          image: busybox:lab
          command: [httpd, -f, -h, /www]
          ports: [{ containerPort: 80, hostPort: 8053 }]
          volumeMounts: [{ name: scripts, mountPath: /www/cgi-bin }]
      volumes: [{ name: scripts, configMap: { name: shop, defaultMode: 493 } }]
