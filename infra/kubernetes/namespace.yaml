apiVersion: v1
kind: Namespace
metadata:
  name: hookgate
  labels:
    # Hookgate's pods meet the `restricted` standard. Pods that do not are rejected.
    pod-security.kubernetes.io/enforce: restricted
    # Marks a new pod ready only after the load balancer finds it healthy, which takes minutes. Without this label, a
    # rollout would stop the old pods earlier and leave the load balancer without targets.
    elbv2.k8s.aws/pod-readiness-gate-inject: enabled
