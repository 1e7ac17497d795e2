# The image of the sidecar: one static binary, the licences, nothing else. No shell, no libraries, no package manager.
#
#   docker buildx build --platform linux/amd64,linux/arm64 --tag bellwether:0.7.0 .
#
# `make image-archive` builds the image without an image builder. It takes the settings of the last stage from
# packaging/image.json, and a test in tests/image fails if the two differ.

# The same as rust-version in Cargo.toml.
ARG RUST_VERSION=1.100.1

# The builder runs on this machine's architecture and cross-compiles for the image's architecture: nothing is emulated.
FROM --platform=$BUILDPLATFORM rust:${RUST_VERSION}-slim-bookworm AS builder
SHELL ["/bin/bash", "-euo", "pipefail", "-c"]
ARG TARGETARCH
WORKDIR /src

COPY scripts/static-build.sh scripts/
# Debian removes the old version of a package when it publishes a fix, so a pinned version would break the build.
# hadolint ignore=DL3008
RUN apt-get update \
    && scripts/static-build.sh packages "$TARGETARCH" | xargs apt-get install --yes --no-install-recommends \
    && rm -rf /var/lib/apt/lists/* \
    && rustup target add "$(scripts/static-build.sh triple "$TARGETARCH")" \
    && cargo install --locked "$(scripts/static-build.sh auditable)"

# The dependencies have their own layer, which depends only on the manifests. What cargo fetches and builds stays in the layers,
# not in cache mounts, so that a layer from another machine's cache is complete.
COPY Cargo.toml Cargo.lock ./
COPY benches/compare/Cargo.toml benches/compare/
COPY crates/election/Cargo.toml crates/election/
COPY crates/jobs/Cargo.toml crates/jobs/
COPY crates/kubernetes-client/Cargo.toml crates/kubernetes-client/
COPY crates/kubernetes-pod/Cargo.toml crates/kubernetes-pod/
COPY crates/locks/Cargo.toml crates/locks/
COPY crates/net/Cargo.toml crates/net/
COPY crates/process/Cargo.toml crates/process/
COPY crates/proxy-framing/Cargo.toml crates/proxy-framing/
COPY crates/proxy/Cargo.toml crates/proxy/
COPY crates/store-etcd/Cargo.toml crates/store-etcd/
COPY crates/store-file/Cargo.toml crates/store-file/
COPY crates/store-lease/Cargo.toml crates/store-lease/
COPY crates/store-postgres/Cargo.toml crates/store-postgres/
COPY crates/store/Cargo.toml crates/store/
COPY crates/supervisor/Cargo.toml crates/supervisor/
COPY crates/types/Cargo.toml crates/types/
COPY examples/demo/Cargo.toml examples/demo/
COPY packaging/Cargo.toml packaging/
COPY tests/harness/conformance/Cargo.toml tests/harness/conformance/
COPY tests/harness/fuzz/Cargo.toml tests/harness/fuzz/
COPY tests/harness/models/Cargo.toml tests/harness/models/
COPY tests/harness/search/Cargo.toml tests/harness/search/
COPY tests/harness/simulation/Cargo.toml tests/harness/simulation/
COPY tests/harness/support/Cargo.toml tests/harness/support/
RUN scripts/static-build.sh dependencies "$TARGETARCH"

COPY crates crates/
COPY src src/
COPY LICENSE ./
COPY scripts/image-files.sh scripts/third-party-licenses.sh scripts/
RUN mv "$(scripts/image-files.sh "$TARGETARCH")" /image

FROM scratch
COPY --from=builder /image/ /

# Numbers, because the image has no /etc/passwd, and because Kubernetes can then see that the user is not root (runAsNonRoot).
USER 65532:65532
# Telemetry. The local API listens on loopback, for the containers of the same pod.
EXPOSE 4041
# On SIGTERM the sidecar stops leading and releases the lock.
STOPSIGNAL SIGTERM
# For `kubectl exec … -- bellwether status`.
ENV PATH=/
ENTRYPOINT ["/bellwether"]
# BELLWETHER_… variables configure it. Without them it reports what is missing and exits with 64.
CMD ["run"]

# Last, because these values change with every build and must not invalidate the layers above.
ARG VERSION=0.7.0
ARG REVISION=
ARG CREATED=
ARG SOURCE=
LABEL org.opencontainers.image.title="bellwether" \
      org.opencontainers.image.description="Leader-election sidecar, with a lock in a file, PostgreSQL, Kubernetes or etcd" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.created="${CREATED}" \
      org.opencontainers.image.source="${SOURCE}"
