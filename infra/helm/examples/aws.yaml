# A fleet on SQS and DynamoDB. The Secret `hookgate` must exist, and may be empty.
image:
  repository: registry.example/hookgate
  tag: dev

backend: aws

config:
  aws:
    region: eu-central-1
  store:
    kind: dynamodb
    dynamodb:
      table: hookgate-claims
    # For Redis, use these keys instead:
    # kind: redis
    # redis:
    #   nodes: [rediss://cache.internal:6379]
    #   password: file:/secrets/REDIS_PASSWORD
  queue:
    sqs:
      url: https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events.fifo
  worker:
    dead_letters: https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events-dead.fifo
  parking:
    table: hookgate-parking
    region: eu-central-1
  payloads:
    url: s3://acme-hookgate-payloads
  tenants:
    acme:
      sources:
        github:
          plugin: github
          secrets:
            secret: [file:/secrets/GITHUB_WEBHOOK_SECRET]
      destinations:
        orders:
          url: https://orders.example.com/events
      routes:
        - to: [orders]

# With EKS Pod Identity, omit the annotations.
gateway:
  autoscaling:
    enabled: true
  secrets:
    - name: hookgate-sources
  serviceAccountAnnotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/hookgate-gateway
worker:
  serviceAccountAnnotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/hookgate-worker
migration:
  serviceAccountAnnotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/hookgate-worker
