apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: local-path
  resources: { requests: { storage: 2Gi } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: kuma }
spec:
  strategy: { type: Recreate } # two pods must not share the SQLite file
  selector: { matchLabels: { app: kuma } }
  template:
    metadata: { labels: { app: kuma } }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: { seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: kuma
          image: docker.io/louislam/uptime-kuma:2.4.0-slim
          env: [{ name: UPTIME_KUMA_DB_TYPE, value: sqlite }]
          ports: [{ name: http, containerPort: 3001 }]
          startupProbe: { tcpSocket: { port: http }, failureThreshold: 30 }
          readinessProbe: { httpGet: { path: /, port: http }, timeoutSeconds: 5 }
          # A backup may pause the pod for up to 10 seconds.
          livenessProbe: { httpGet: { path: /, port: http }, timeoutSeconds: 15, periodSeconds: 30 }
          resources:
            requests: { cpu: 50m, memory: 256Mi }
            limits: { memory: 512Mi }
          volumeMounts: [{ name: data, mountPath: /app/data }]
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: data } }
---
apiVersion: v1
kind: Service
metadata: { name: kuma }
spec:
  selector: { app: kuma }
  ports: [{ name: http, port: 80, targetPort: http }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: kuma }
spec:
  ingressClassName: traefik
  rules:
    - host: uptime.local # muster publishes hosts that end in .local by mDNS
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: kuma, port: { name: http } } }
