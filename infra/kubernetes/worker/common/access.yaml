apiVersion: v1
kind: ServiceAccount
metadata:
  name: hookgate-worker
  namespace: hookgate
  annotations:
    # Replace this with your role. ../../README.md lists the permissions that it needs.
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/hookgate-worker
automountServiceAccountToken: false
---
apiVersion: v1
kind: Service
metadata:
  name: hookgate-worker
  namespace: hookgate
spec:
  clusterIP: None
  selector: { app.kubernetes.io/name: hookgate-worker }
  ports:
    - { name: admin, port: 8090 }
---
# Only Prometheus and `kubectl exec` may reach the admin listener.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hookgate-worker
  namespace: hookgate
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: hookgate-worker }
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring }
      ports:
        - { port: 8090 }
