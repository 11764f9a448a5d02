# The configuration of gateways and workers, which `make infra-image` checks. It is mounted as a file, so tenants,
# sources, destinations and routes can change without a restart. After changing listeners, backends or limits, run
# `kubectl rollout restart` for the gateways, the workers or both.
apiVersion: v1
kind: ConfigMap
metadata:
  name: hookgate
  namespace: hookgate
data:
  hookgate.toml: |
    [server]
    listen = "0.0.0.0:8080"
    tls_certificate = "/tls/tls.crt"
    tls_key = "/tls/tls.key"
    # A network load balancer keeps sending new connections to a deregistered pod for 120 s or more.
    drain_delay = "180s"
    # `queue.max_message` minus the space for message attributes.
    max_body = "244KiB"
    # No limit per address, because behind an ingress controller or kube-proxy all senders share a few addresses.
    max_connections_per_address = 0

    [admin]
    listen = "0.0.0.0:8081"

    [plugins]
    directory = "/plugins"

    [store]
    kind = "dynamodb"

    [store.dynamodb]
    table = "hookgate-claims"

    [queue]
    kind = "sqs"
    max_message = "256KiB"

    [queue.sqs]
    url = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events.fifo"

    # Stores large events and spill. All pods share the store and it must outlive them, so do not use a directory.
    [payloads]
    url = "s3://acme-hookgate-payloads"

    [aws]
    region = "eu-central-1"

    [worker]
    admin_listen = "0.0.0.0:8090"
    dead_letters = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events-dead.fifo"
    visibility = "60s"
    drain = "25s"

    [parking]
    # For the variants `worker` and `worker-ebs`.
    path = "/parking"
    # For `worker-dynamodb`, use these two keys instead of `path`.
    # table = "hookgate-parking"
    # region = "eu-central-1"

    [tenants.acme.sources.github]
    plugin = "github"
    secrets.secret = ["file:/secrets/GITHUB_WEBHOOK_SECRET"]

    # Each role mounts its own Secret at /secrets, and reads only its own references.
    [destinations.orders]
    url = "https://orders.example.com/events"
    secrets = ["file:/secrets/ORDERS_SIGNING_SECRET"]

    [[routes]]
    to = ["orders"]
