apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: notes }
spec: { storageClassName: local-path, accessModes: [ReadWriteOnce], resources: { requests: { storage: 16Mi } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: notes }
spec:
  selector: { matchLabels: { app: notes } }
  template:
    metadata: { labels: { app: notes } }
    spec:
      terminationGracePeriodSeconds: 1
      {{- if .Values.besideShop }}
      # Beside the shop's volumes, whose node no step gives up.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              namespaces: [default]
              labelSelector: { matchLabels: { app: ledger } }
      {{- end }}
      containers:
        - name: notes
          image: example.com/notes:1
          env:
            - name: TOWN
              value: {{ .Values.town }}
          envFrom: [{ secretRef: { name: hello } }]
          volumeMounts: [{ name: data, mountPath: /data }]
      volumes: [{ name: data, persistentVolumeClaim: { claimName: notes } }]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: everywhere }
spec:
  selector: { matchLabels: { app: everywhere } }
  template:
    metadata: { labels: { app: everywhere } }
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{ name: notes, image: 'example.com/notes:1' }]
