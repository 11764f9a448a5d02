image:
  # Required. Build the image from the repository's Dockerfile, and push it to your registry.
  repository: ""
  # Required. To pin a digest, write TAG@sha256:DIGEST.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of existing Secrets.
  pullSecrets: []

# With `postgres`, the claims, the queue and the parking store are in the database at /secrets/DATABASE_URL. So are
# large bodies, unless `config.payloads.url` names a bucket.
# With `aws`, `config` must name the queue, its dead-letter queue, the claim store and the parking store.
backend: postgres

# The contents of hookgate.toml, written as YAML. Give each secret as a reference, such as file:/secrets/KEY.
config: {}

# Existing Secrets, whose keys every pod gets as files in /secrets. To select or rename keys, add `items`:
#   - name: database-credentials
#     items: [{ key: uri, path: DATABASE_URL }]
secrets:
  - name: hookgate

# A volume with your own plugins and presets, such as `configMap: { name: hookgate-plugins }`. It is mounted at
# /plugins, where it hides the files of the image.
pluginVolume: {}

# Environment variables of every pod, each with a `name` and a `value` or `valueFrom`.
env: []

gateway:
  # Ignored with autoscaling.
  replicas: 2
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    # The target for the average CPU use, as a percentage of the request.
    cpuPercent: 50
  # The disruption budget: the number or percentage of pods that may be evicted at once.
  maxUnavailable: 1
  # Sets `server.drain_delay`. It must exceed the time that your load balancer needs to remove a pod.
  drainSeconds: 10
  # Further Secrets, for this role only.
  secrets: []
  serviceAccountAnnotations: {}
  # There is no CPU limit, because a throttled process misses its leases.
  resources:
    requests: { cpu: "1", memory: 1Gi }
    limits: { memory: 2Gi }
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []

# The keys have the same meaning as for the gateways.
worker:
  replicas: 2
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    cpuPercent: 70
  maxUnavailable: 1
  # Sets `worker.drain`, the grace period for in-flight events.
  drainSeconds: 25
  secrets: []
  serviceAccountAnnotations: {}
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 512Mi }
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []

# The job that runs `hookgate migrate` before each installation and upgrade. If the image changes, it stops the workers
# first. It has the workers' Secrets, resources, node selector and tolerations.
migration:
  enabled: true
  # An image with `kubectl` and `sh`, which stops the workers. Default: docker.io/alpine/kubectl:1.34.2, by its digest.
  kubectlImage: ""
  serviceAccountAnnotations: {}
  podAnnotations: {}
  podLabels: {}

# The Service for providers. It forwards only to the listener for webhooks.
service:
  type: ClusterIP
  # Set this to 443 if the gateways or their load balancer terminate TLS.
  port: 80
  # For the types LoadBalancer and NodePort. `Local` keeps the senders' addresses, and `Cluster` replaces them with
  # those of nodes. Required with `config.api` or a source's `allow_from`. Otherwise the default is `Cluster`.
  externalTrafficPolicy: ""
  annotations: {}
