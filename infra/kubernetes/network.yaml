# Allows webhook deliveries from anywhere. Only the load balancer's subnets (for health checks) and Prometheus may reach
# the admin listener. Kubelet probes come from the pod's node and are always allowed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hookgate
  namespace: hookgate
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: hookgate }
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - { port: deliveries, protocol: TCP }
    - ports:
        - { port: admin, protocol: TCP }
      from:
        # The public subnets of your VPC.
        - ipBlock: { cidr: 10.0.0.0/20 }
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring }
  egress:
    - ports:
        - { port: 443, protocol: TCP }
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
        # EKS Pod Identity uses port 80, and STS (for IRSA) uses 443. Port 6379 is for a Redis claim store.
        - { port: 80, protocol: TCP }
        - { port: 6379, protocol: TCP }
        # An OpenTelemetry collector, for traces over OTLP/HTTP.
        - { port: 4318, protocol: TCP }
