apiVersion: apps/v1
kind: Deployment
metadata: { name: till }
spec:
  selector: { matchLabels: { app: till } }
  template:
    metadata: { labels: { app: till } }
    spec:
      containers: [{ name: till, image: 'example.com/till:1', imagePullPolicy: Always }]
      volumes: [{ name: settings, configMap: { name: settings, defaultMode: 0755 } }]
---
apiVersion: v1
kind: Service
metadata: { name: till }
spec: { type: LoadBalancer, selector: { app: till }, ports: [{ port: 8080 }] }
