apiVersion: v1
kind: ServiceAccount
metadata:
  name: hookgate
  namespace: hookgate
  annotations:
    # The IAM role (IRSA) with the statements from modules/claims and modules/queue. Remove this annotation if you use
    # EKS Pod Identity.
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/hookgate-gateway
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hookgate
  namespace: hookgate
  labels: { app.kubernetes.io/name: hookgate }
  annotations:
    checkov.io/skip1: CKV_K8S_11=No limit on CPU, since a throttled gateway misses its leases; memory has one
    checkov.io/skip2: CKV_K8S_15=The image is named by its digest, so one that is there is the right one
spec:
  # `replicas` is omitted because the autoscaler manages it.
  selector:
    matchLabels: { app.kubernetes.io/name: hookgate }
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: hookgate }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8081"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: hookgate
      automountServiceAccountToken: false
      # Must exceed drain_delay (180 s) + 30 s for in-flight deliveries + 30 s for settling claims. No preStop hook is
      # needed, because the gateway keeps serving for drain_delay after SIGTERM while its endpoints are removed.
      terminationGracePeriodSeconds: 250
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # Lets the gateway's group read the mounted secrets.
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: hookgate }
      containers:
        - name: gateway
          # Replace this with your image, pinned by digest.
          image: registry.example/hookgate@sha256:0000000000000000000000000000000000000000000000000000000000000000
          args: [--log-format, json, serve, --role, gateway, --config, /config/hookgate.toml]
          ports:
            - { name: deliveries, containerPort: 8080 }
            - { name: admin, containerPort: 8081 }
          volumeMounts:
            - { name: config, mountPath: /config, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            - { name: admin-token, mountPath: /run/hookgate }
            - { name: tls, mountPath: /tls, readOnly: true }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 2Gi }
          # Allows time for compiling plugins at startup.
          startupProbe:
            httpGet: { path: /healthz, port: admin }
            periodSeconds: 2
            # 15 minutes, because a start checks the embedded database, and may have to migrate it.
            failureThreshold: 450
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          # Uses /healthz rather than /readyz, because a restart would not fix a backend outage.
          livenessProbe:
            httpGet: { path: /healthz, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
      volumes:
        - name: admin-token
          emptyDir: {}
        - name: config
          configMap: { name: hookgate }
        - name: secrets
          secret: { secretName: hookgate-secrets, defaultMode: 0440 }
        - name: tls
          secret: { secretName: hookgate-tls, defaultMode: 0440 }
