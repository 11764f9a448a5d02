apiVersion: v2
name: hookgate
description: Gateways and workers of Hookgate, a webhook gateway, on PostgreSQL or on AWS
type: application
version: 0.1.0
kubeVersion: ">=1.25.0-0"
