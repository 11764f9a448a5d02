# A local trial. The gateway stores claims in Redis and queues events in an SQS emulator. The worker delivers the events
# to a destination that prints them. Do not use this in production, because nothing here is durable.
#
#   docker compose --file infra/image/compose.yaml up --build
#   docker compose --file infra/image/compose.yaml exec gateway /hookgate send acme/github --config env:HOOKGATE_CONFIG

x-gateway: &gateway
  build: ../..
  image: hookgate:dev
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment: &environment
    GITHUB_WEBHOOK_SECRET: at least sixteen bytes
    AWS_ACCESS_KEY_ID: "123456789012"
    AWS_SECRET_ACCESS_KEY: none
    HOOKGATE_CONFIG: |
      [server]
      listen = "0.0.0.0:8080"

      [admin]
      listen = "0.0.0.0:8081"

      [plugins]
      directory = "/plugins"

      [store]
      kind = "redis"

      [store.redis]
      nodes = ["redis://redis:6379"]

      [queue]
      kind = "sqs"

      [queue.sqs]
      url = "http://aws:4566/123456789012/hookgate.fifo"

      [aws]
      region = "eu-central-1"
      endpoint = "http://aws:4566"

      [tenants.acme.sources.github]
      plugin = "github"
      secrets.secret = ["env:GITHUB_WEBHOOK_SECRET"]

services:
  redis:
    image: redis:7.4-alpine
    command: [redis-server, --maxmemory-policy, noeviction, --appendonly, "yes"]
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 1s
      retries: 30

  aws:
    build:
      context: ../../tests
      dockerfile_inline: |
        FROM python:3.12-slim-bookworm
        COPY requirements.txt /
        RUN pip install --no-cache-dir --no-deps --requirement /requirements.txt && useradd --create-home stand-in
        USER stand-in
        CMD ["ministack"]
    environment:
      GATEWAY_PORT: "4566"
      BIND_HOST: 0.0.0.0
      MINISTACK_HOST: aws
      SERVICES: sqs
    healthcheck:
      test: [CMD, python, -c, "import urllib.request; urllib.request.urlopen('http://127.0.0.1:4566/_ministack/health')"]
      interval: 1s
      retries: 60

  queues:
    <<: *gateway
    command: [dev, create-tables, --config, "env:HOOKGATE_CONFIG"]
    healthcheck: { disable: true }
    depends_on:
      aws: { condition: service_healthy }
      redis: { condition: service_healthy }

  gateway:
    <<: *gateway
    # Must exceed drain_delay (10 s) + 30 s for in-flight deliveries + 30 s for settling claims.
    stop_grace_period: 90s
    ports:
      - "8080:8080"
      - "127.0.0.1:8081:8081"
    depends_on:
      queues: { condition: service_completed_successfully }

  worker:
    build:
      context: ../..
      target: worker
    image: hookgate-worker:dev
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    environment:
      AWS_ACCESS_KEY_ID: "123456789012"
      AWS_SECRET_ACCESS_KEY: none
      WORKER_CONFIG: |
        [queue]
        url = "http://aws:4566/123456789012/hookgate.fifo"
        region = "eu-central-1"

        [parking]
        path = "/parking"

        [admin]
        listen = "0.0.0.0:8090"

        [destinations.printer]
        url = "http://destination:8000/"
        allow_private = true

        [[routes]]
        to = ["printer"]
    volumes:
      - parking:/parking
    # Must exceed queue.drain (25 s).
    stop_grace_period: 40s
    ports:
      - "127.0.0.1:8090:8090"
    depends_on:
      queues: { condition: service_completed_successfully }

  destination:
    build:
      dockerfile_inline: |
        FROM python:3.12-slim-bookworm
        RUN useradd --create-home printer
        USER printer
        CMD ["python", "-u", "-c", "from http.server import *\nclass P(BaseHTTPRequestHandler):\n    def do_POST(self):\n        body = self.rfile.read(int(self.headers['content-length'] or 0))\n        print(self.headers['ce-id'], self.headers['ce-type'], body[:200])\n        self.send_response(204)\n        self.end_headers()\nThreadingHTTPServer(('', 8000), P).serve_forever()"]

volumes:
  parking:
