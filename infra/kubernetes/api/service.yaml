# Makes the management API reachable inside the cluster only. The providers' load balancer does not forward to its port.
apiVersion: v1
kind: Service
metadata:
  name: hookgate-api
  namespace: hookgate
  labels: { app.kubernetes.io/name: hookgate }
spec:
  type: ClusterIP
  selector: { app.kubernetes.io/name: hookgate }
  ports:
    - { name: https, port: 443, targetPort: api }
