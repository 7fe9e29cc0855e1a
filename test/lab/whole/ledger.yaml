apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: rows }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 10Mi } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: ledger }
spec:
  strategy: { type: Recreate }
  selector: { matchLabels: { app: ledger } }
  template:
    metadata: { labels: { app: ledger } }
    spec:
      volumes: [{ name: rows, persistentVolumeClaim: { claimName: rows } }]
      containers:
        - name: ledger
          image: example.com/ledger
          volumeMounts: [{ name: rows, mountPath: /data }]
          readinessProbe: { tcpSocket: { port: 80 }, periodSeconds: 2, timeoutSeconds: 30 }
---
apiVersion: v1
kind: Service
metadata: { name: ledger }
spec: { type: LoadBalancer, selector: { app: ledger }, ports: [{ port: 8090, targetPort: 80 }] }
---
# Only a real k3s has a controller for it.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: ledger }
spec:
  rules:
    - http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: ledger, port: { number: 8090 } } } }
