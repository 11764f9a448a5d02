apiVersion: apps/v1
kind: Deployment
metadata:
  name: hookgate-worker
  namespace: hookgate
  labels: { app.kubernetes.io/name: hookgate-worker }
  annotations:
    checkov.io/skip1: CKV_K8S_11=No limit on CPU, since a throttled worker loses its messages' visibility; memory has one
spec:
  replicas: 2
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: { app.kubernetes.io/name: hookgate-worker }
  template:
    metadata:
      labels: { app.kubernetes.io/name: hookgate-worker }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8090"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: hookgate-worker
      automountServiceAccountToken: false
      # Must exceed `worker.drain` plus 10 s for releasing unfinished messages to the queue.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: hookgate-worker }
      containers:
        - name: worker
          # Replace this with the same image as the gateways, pinned by digest.
          image: registry.example/hookgate@sha256:0000000000000000000000000000000000000000000000000000000000000000
          args: [--log-format, json, serve, --role, worker, --config, /config/hookgate.toml]
          ports:
            - { name: admin, containerPort: 8090 }
          volumeMounts:
            - { name: config, mountPath: /config, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            - { name: admin-token, mountPath: /run/hookgate }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 512Mi }
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
          # Uses /healthz rather than /readyz, because a restart would not fix a queue outage.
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
          secret: { secretName: hookgate-worker-secrets, defaultMode: 0440 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hookgate-worker
  namespace: hookgate
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: hookgate-worker }
