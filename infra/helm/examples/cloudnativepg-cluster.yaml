# The database for cloudnativepg.yaml. This is a manifest for `kubectl apply`, and needs CloudNativePG 1.28 or later.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: hookgate-db
spec:
  # With two standbys, commits continue while one instance is down.
  instances: 3
  postgresql:
    # A commit waits for a standby, and a failover promotes only a standby that has every acknowledged event.
    synchronous:
      method: any
      number: 1
      dataDurability: required
      failoverQuorum: true
    parameters:
      # Allow 7 for each pod of Hookgate, and twice as many pods during a rollout.
      max_connections: "100"
  bootstrap:
    initdb:
      database: hookgate
      owner: hookgate
  storage:
    size: 20Gi
