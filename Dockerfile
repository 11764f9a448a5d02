# syntax=docker/dockerfile:1
#
# Builds the image of `hookgate`, which receives webhooks and delivers them. It reads HOOKGATE_CONFIG and can keep its
# data in a volume at /var/lib/hookgate. The image has no shell or package manager, and only volumes are writable. It
# runs as an unprivileged user with a read-only root filesystem.
#
#   docker build --tag hookgate:dev .
#   docker buildx build --platform linux/amd64,linux/arm64 --tag … --push .    # needs a builder for both platforms
#
# infra/image/root.sh assembles the contents of the final stage from the same files as the packages. `make infra-image`
# tests that script without Docker.

ARG RUST_VERSION=1.95.0

FROM rust:${RUST_VERSION}-slim-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl python3 \
    && rm -rf /var/lib/apt/lists/* \
    && rustup target add wasm32-unknown-unknown && rustup component add llvm-tools
WORKDIR /src
COPY . .
# The certificate authorities of Amazon RDS. AWS adds to this file, so it has no fixed checksum, and TLS authenticates it.
# An empty URL leaves the file out.
ARG RDS_BUNDLE_URL=https://truststore.pki.rds.amazonaws.com/global/global-bundle.pem
RUN [ -z "$RDS_BUNDLE_URL" ] || curl --fail --silent --show-error --output /rds.pem "$RDS_BUNDLE_URL"
# Each architecture gets separate caches. Concurrent builds cannot share the registry, because Cargo's lock is outside it.
ARG TARGETARCH
RUN --mount=type=cache,target=/usr/local/cargo/registry,id=hookgate-registry-${TARGETARCH} \
    --mount=type=cache,target=/src/target,id=hookgate-target-${TARGETARCH} \
    scripts/optimize.sh \
    && infra/package/tree.sh target/dist /tree \
    && infra/image/root.sh /tree /image ${RDS_BUNDLE_URL:+/rds.pem} \
    && mkdir /config-cache /var/lib/hookgate /run/hookgate

FROM scratch
COPY --from=build /image /
# Caches the last valid configuration from S3. Fargate only gives the volume this owner if the image declares the
# volume.
COPY --from=build --chown=65532:65532 --chmod=0700 /config-cache /config-cache
VOLUME ["/config-cache"]
# A new volume mounted here inherits the owner of this directory. The path is not /data, because a configuration without
# `store.path` would then write to the container's own layer, which is lost with the container.
COPY --from=build --chown=65532:65532 --chmod=0700 /var/lib/hookgate /var/lib/hookgate
# Holds the admin listener's token if there is no local store.
COPY --from=build --chown=65532:65532 --chmod=0700 /run/hookgate /run/hookgate
USER 65532:65532
EXPOSE 8080 8081
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 \
    CMD ["/hookgate", "health", "--config", "env:HOOKGATE_CONFIG"]
ENTRYPOINT ["/hookgate"]
CMD ["--log-format", "json", "serve", "--config", "env:HOOKGATE_CONFIG"]
