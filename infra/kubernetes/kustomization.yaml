# Runs the gateways on Kubernetes, with claims in DynamoDB and events in SQS unless you change config.yaml. You provide
# the image and the secrets `hookgate-secrets` and `hookgate-tls`. See README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: hookgate
resources:
  - namespace.yaml
  - config.yaml
  - deployment.yaml
  - service.yaml
  - scaling.yaml
  - network.yaml
# Uncomment this line to turn on the management API.
# components: [api]
