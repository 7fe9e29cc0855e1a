# Not a volumeClaimTemplate, whose annotations a later release could not change.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: db
  annotations: { muster/backup-interval: 15m }
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: local-path
  resources: { requests: { storage: 5Gi } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
spec:
  serviceName: db
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 70 # postgres, in the Alpine image
        runAsGroup: 70
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: postgres
          image: docker.io/library/postgres:17.10-alpine
          env:
            - { name: PGDATA, value: /var/lib/postgresql/data/17 }
            - { name: POSTGRES_USER, value: kanboard }
            - { name: POSTGRES_DB, value: kanboard }
            - name: POSTGRES_PASSWORD
              valueFrom: { secretKeyRef: { name: database, key: password } }
          ports: [{ name: postgres, containerPort: 5432 }]
          # No liveness probe: it would interrupt the crash recovery after a power cut.
          readinessProbe:
            exec: { command: [pg_isready, --host=127.0.0.1, --username=kanboard] }
            timeoutSeconds: 5
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts: [{ name: data, mountPath: /var/lib/postgresql/data }]
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: db } }
---
apiVersion: v1
kind: Service
metadata: { name: db }
spec:
  clusterIP: None
  selector: { app: db }
  ports: [{ name: postgres, port: 5432 }]
