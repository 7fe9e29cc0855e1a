apiVersion: shop.example.com/v1
kind: Order
metadata: { name: first }
spec: { number: 9007199254740993, limit: {{ .Values.limit }}, isOpen: on, mode: 0755 }
---
apiVersion: v1
kind: Secret
metadata: { name: db }
stringData: { password: {{ randAlphaNum 16 | quote }} }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db, labels: { chart: '{{ .Chart.Version }}' } }
spec:
  replicas: {{ .Values.replicas }}
  selector: { matchLabels: { app: db } }
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Delete }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
  template:
    metadata: { labels: { app: db } }
    spec:
      containers:
        - name: db
          image: postgres
          args:
            - >
              postgres \
                -c fsync=on
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: { helm.sh/hook: 'post-install,pre-upgrade' }
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        [
          {
            name: migrate,
            image: 'example.com/migrate:{{ .Chart.Version }}',
            args: ['{{ .Release.IsUpgrade }}'],
          },
        ]
---
apiVersion: v1
kind: ConfigMap
metadata: { name: alerts }
data:
  description: 'The till is off.

    '
  crontab: |
    0 3 * * * backup
