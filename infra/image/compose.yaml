# A local trial. One Hookgate container receives webhooks and delivers the events to a destination that prints them. The
# claims, the queue, and the parked, large and spilled events are stored in the volume `data`.
#
#   docker compose --file infra/image/compose.yaml up --build --remove-orphans
#   docker compose --file infra/image/compose.yaml exec hookgate /hookgate send acme/github --config env:HOOKGATE_CONFIG

services:
  hookgate:
    build: ../..
    image: hookgate:dev
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    environment:
      GITHUB_WEBHOOK_SECRET: at least sixteen bytes
      HOOKGATE_CONFIG: |
        [server]
        listen = "0.0.0.0:8080"

        [admin]
        listen = "0.0.0.0:8081"

        [plugins]
        directory = "/plugins"

        [store]
        path = "/var/lib/hookgate"

        [parking]
        path = "/var/lib/hookgate/parking"

        [payloads]
        directory = "/var/lib/hookgate/payloads"

        [tenants.acme.sources.github]
        plugin = "github"
        secrets.secret = ["env:GITHUB_WEBHOOK_SECRET"]

        [tenants.acme.destinations.printer]
        url = "http://destination:8000/"
        allow_private = true

        [[tenants.acme.routes]]
        to = ["printer"]
    volumes:
      - data:/var/lib/hookgate
    # Must exceed drain_delay (10 s) + 30 s for in-flight deliveries + 30 s for settling claims + worker.drain (25 s) + 2 s.
    stop_grace_period: 110s
    ports:
      - "127.0.0.1:8080:8080"
      - "127.0.0.1:8081:8081"
    depends_on: [destination]

  destination:
    build:
      dockerfile_inline: |
        FROM python:3.12-slim-bookworm
        RUN useradd --create-home printer
        USER printer
        CMD ["python", "-u", "-c", "from http.server import *\nclass P(BaseHTTPRequestHandler):\n    def do_POST(self):\n        body = self.rfile.read(int(self.headers['content-length'] or 0))\n        print(self.headers['ce-id'], self.headers['ce-type'], body[:200])\n        self.send_response(204)\n        self.end_headers()\nThreadingHTTPServer(('', 8000), P).serve_forever()"]

volumes:
  data:
