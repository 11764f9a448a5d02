# A local trial of a fleet: two gateways, a worker and PostgreSQL, and a destination that prints the events. The secrets
# are samples, so the ports are published on the loopback interface only.
#
#   docker compose --file infra/compose/compose.yaml up --build
#   docker compose --file infra/compose/compose.yaml exec gateway-1 /hookgate send acme/github --config env:HOOKGATE_CONFIG
#
# To upgrade, run these in this directory. If the migration fails, `docker compose start worker` starts the old worker.
#
#   docker compose build
#   docker compose stop worker
#   docker compose run --rm migrate
#   for service in worker gateway-1 gateway-2; do docker compose up --no-deps --wait $service; done
#
# `make infra-helm` validates this file, and runs its Hookgate commands and configuration as ordinary processes. No test
# runs the containers. `make demo-fleet` shows the same fleet without Docker.

name: hookgate-fleet

x-hookgate: &hookgate
  image: hookgate:dev
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment:
    DATABASE_PASSWORD: &database-password sample database password
    ADMIN_TOKEN: sample-admin-token
    GITHUB_WEBHOOK_SECRET: at least sixteen bytes
    HOOKGATE_CONFIG: |
      [server]
      listen = "0.0.0.0:8080"
      # Behind a load balancer, allow it time to notice a shutdown.
      drain_delay = "0s"

      [admin]
      listen = "0.0.0.0:8081"
      token = "env:ADMIN_TOKEN"

      # Each process opens up to `max_connections` (7) connections, which all of its stores share.
      [databases.main]
      url = "postgres://hookgate@postgres:5432/hookgate?sslmode=disable"
      password = "env:DATABASE_PASSWORD"

      [store]
      kind = "postgres"
      database = "main"

      # Without [payloads], the queue's database also stores large bodies. It takes no spill while it is down, so in
      # production, add [payloads] with an S3 URL, or `recover` to a source whose provider never retries.
      [queue]
      kind = "postgres"
      database = "main"

      [parking]
      database = "main"

      [history]
      database = "main"

      [worker]
      # After a worker crashes, its events wait this long for another worker.
      visibility = "10s"

      [tenants.acme.sources.github]
      plugin = "github"
      secrets.secret = ["env:GITHUB_WEBHOOK_SECRET"]

      [tenants.acme.destinations.printer]
      url = "http://destination:8000/"
      allow_private = true

      [[tenants.acme.routes]]
      to = ["printer"]

x-server: &server
  <<: *hookgate
  restart: unless-stopped
  # Must exceed the 62 s in which a gateway finishes its deliveries, and worker.drain (25 s) plus 10 s.
  stop_grace_period: 70s
  depends_on:
    migrate: { condition: service_completed_successfully }

services:
  gateway-1:
    <<: *server
    command: [serve, --role, gateway, --config, "env:HOOKGATE_CONFIG"]
    ports: ["127.0.0.1:8080:8080"]

  gateway-2:
    <<: *server
    command: [serve, --role, gateway, --config, "env:HOOKGATE_CONFIG"]
    ports: ["127.0.0.1:8180:8080"]

  # For more workers, add `--scale worker=2`.
  worker:
    <<: *server
    command: [serve, --role, worker, --config, "env:HOOKGATE_CONFIG"]

  # Runs first, so this service builds the image for the others.
  migrate:
    <<: *hookgate
    build: ../..
    pull_policy: build
    command: [migrate, --config, "env:HOOKGATE_CONFIG"]
    healthcheck: { disable: true }
    depends_on:
      postgres: { condition: service_healthy }

  postgres:
    image: postgres:15-bookworm
    restart: unless-stopped
    environment:
      POSTGRES_USER: hookgate
      POSTGRES_PASSWORD: *database-password
    # Connects through TCP, because the temporary server that creates the database listens only on a socket.
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, hookgate]
      interval: 2s
      retries: 30
    volumes:
      - database:/var/lib/postgresql/data

  destination:
    extends: { file: ../image/compose.yaml, service: destination }

volumes:
  database:
