# syntax=docker/dockerfile:1
#
# Two images. The gateway, whose providers are built in, or the worker; and nothing else: no shell, no package
# manager, nothing writable but volumes. They run as nobody in particular with a read-only root; the configuration comes in
# HOOKGATE_CONFIG or WORKER_CONFIG, and the worker keeps what it parks in a volume at /parking.
#
#   docker build --tag hookgate:dev .
#   docker build --tag hookgate-worker:dev --target worker .
#   docker buildx build --platform linux/amd64,linux/arm64 --tag … --push .    # on a builder with both
#
# What the last stages hold is put together of the packages' files by infra/image/root.sh, which `make infra-image`
# tries without Docker.

ARG RUST_VERSION=1.95.0

FROM rust:${RUST_VERSION}-slim-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates python3 \
    && rm -rf /var/lib/apt/lists/* \
    && rustup target add wasm32-unknown-unknown
WORKDIR /src
COPY . .
# One architecture's cache is no use to another.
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
# A new volume takes over whose this is.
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
# For the last good copy of a configuration in S3. Fargate gives a volume this owner only where it is declared here.
COPY --from=build --chown=65532:65532 --chmod=0700 /config-cache /config-cache
VOLUME ["/config-cache"]
USER 65532:65532
EXPOSE 8080 8081
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 \
    CMD ["/hookgate", "health", "--config", "env:HOOKGATE_CONFIG"]
ENTRYPOINT ["/hookgate"]
CMD ["--log-format", "json", "serve", "--config", "env:HOOKGATE_CONFIG"]
