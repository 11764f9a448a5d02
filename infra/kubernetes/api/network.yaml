# Adds to the gateways' policy in ../network.yaml. A client needs the label on its pod and on its namespace, so that
# whoever can create pods in another namespace cannot grant themselves access.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hookgate-api
  namespace: hookgate
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: hookgate }
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - { port: api, protocol: TCP }
      from:
        - namespaceSelector:
            matchLabels: { hookgate/api-client: "true" }
          podSelector:
            matchLabels: { hookgate/api-client: "true" }
  egress:
    - ports:
        # PostgreSQL. Also add the port of any destination or proxy that does not use 443, for test events.
        - { port: 5432, protocol: TCP }
