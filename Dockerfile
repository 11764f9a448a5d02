# syntax=docker/dockerfile:1
#
# Builds two images: the gateway with its built-in providers, and the worker. Neither has a shell or a package manager,
# and only volumes are writable. Both run as an unprivileged user with a read-only root filesystem. The configuration is
# passed in HOOKGATE_CONFIG or WORKER_CONFIG. The worker stores parked events in a volume at /parking.
#
#   docker build --tag hookgate:dev .
#   docker build --tag hookgate-worker:dev --target worker .
#   docker buildx build --platform linux/amd64,linux/arm64 --tag … --push .    # needs a builder for both platforms
#
# infra/image/root.sh assembles the contents of the final stages from the same files as the packages. `make infra-image`
# tests that script without Docker.

ARG RUST_VERSION=1.95.0

FROM rust:${RUST_VERSION}-slim-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates python3 \
    && rm -rf /var/lib/apt/lists/* \
    && rustup target add wasm32-unknown-unknown
WORKDIR /src
COPY . .
# Each architecture gets a separate build cache.
ARG TARGETARCH
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target,id=hookgate-target-${TARGETARCH} \
    cargo build --locked --release --package hookgate --package hookgate-consumer --bins \
    && infra/package/tree.sh target/release /tree \
    && infra/image/root.sh /tree hookgate /image \
    && infra/image/root.sh /tree hookgate-worker /worker \
    && mkdir /parking /config-cache

FROM scratch AS worker
COPY --from=build /worker /
# A new volume mounted at /parking inherits the owner of this directory.
COPY --from=build --chown=65532:65532 --chmod=0700 /parking /parking
USER 65532:65532
EXPOSE 8090
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 \
    CMD ["/hookgate-worker", "health", "--config", "env:WORKER_CONFIG"]
ENTRYPOINT ["/hookgate-worker"]
CMD ["run", "--config", "env:WORKER_CONFIG"]

FROM scratch
COPY --from=build /image /
# Caches the last valid configuration from S3. Fargate only gives the volume this owner if the image declares the
# volume.
COPY --from=build --chown=65532:65532 --chmod=0700 /config-cache /config-cache
VOLUME ["/config-cache"]
USER 65532:65532
EXPOSE 8080 8081
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 \
    CMD ["/hookgate", "health", "--config", "env:HOOKGATE_CONFIG"]
ENTRYPOINT ["/hookgate"]
CMD ["--log-format", "json", "serve", "--config", "env:HOOKGATE_CONFIG"]
