apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: attachments
  annotations: { muster/backup-interval: 15m }
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: local-path
  resources: { requests: { storage: 5Gi } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  strategy: { type: Recreate } # the old version must stop before the new one migrates the database
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The image starts as root, and runs PHP as the user nginx.
      securityContext: { seccompProfile: { type: RuntimeDefault } }
      # Kanboard begins with the password `admin`. This replaces it before anybody can log in.
      initContainers:
        - name: first-login
          image: docker.io/kanboard/kanboard:v1.2.58
          command:
            - php
            - -r
            - |
              require '/var/www/app/app/common.php';
              $users = $container['userModel'];
              $admin = $users->getByUsername('admin');
              if ($admin && password_verify('admin', $admin['password']))
                $users->update(['id' => $admin['id'], 'password' => getenv('ADMIN_PASSWORD')]) or exit(1);
          env: &env
            - name: ADMIN_PASSWORD
              valueFrom: { secretKeyRef: { name: admin, key: password } }
            - { name: DB_DRIVER, value: postgres }
            - { name: DB_HOSTNAME, value: db }
            - { name: DB_USERNAME, value: kanboard }
            - { name: DB_NAME, value: kanboard }
            - name: DB_PASSWORD
              valueFrom: { secretKeyRef: { name: database, key: password } }
      containers:
        - name: kanboard
          image: docker.io/kanboard/kanboard:v1.2.58
          env: *env
          ports: [{ name: http, containerPort: 80 }]
          # Only readiness depends on the database, since a restart would not bring it back.
          readinessProbe: { httpGet: { path: /healthcheck.php, port: http }, timeoutSeconds: 5 }
          livenessProbe: { tcpSocket: { port: http }, initialDelaySeconds: 60 }
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
          volumeMounts: [{ name: data, mountPath: /var/www/app/data }]
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: attachments } }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec:
  selector: { app: web }
  ports: [{ name: http, port: 80, targetPort: http }]
---
# Without a host, it answers at the site's name and at its address.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec:
  ingressClassName: traefik
  rules:
    - http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: web, port: { name: http } } }
