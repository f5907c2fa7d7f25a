# Build from the repository's root (docs/operations/containers.md):
#   docker build -f deploy/Dockerfile -t hero-supervisor .
# After `make dist`, add --build-arg PACKAGE=prebuilt to skip compiling.
ARG SWIFT_IMAGE=docker.io/library/swift:6.3-bookworm
ARG BASE_IMAGE=docker.io/library/debian:bookworm-slim
ARG PACKAGE=source

FROM ${SWIFT_IMAGE} AS source
WORKDIR /src
COPY scripts/deps scripts/
COPY Makefile ./
RUN scripts/deps make && make deps
COPY . .
RUN make dist

FROM ${BASE_IMAGE} AS prebuilt
COPY .build/dist/*.deb /src/.build/dist/

FROM ${PACKAGE} AS package

FROM ${BASE_IMAGE}
COPY --from=package /src/.build/dist/*.deb /tmp/
# The ID is fixed, so that volumes stay usable across images and Kubernetes can verify runAsNonRoot.
RUN groupadd --gid 10001 hero-supervisor \
 && useradd --uid 10001 --gid 10001 --no-log-init --home-dir /tmp --shell /usr/sbin/nologin hero-supervisor \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends /tmp/*.deb ca-certificates python3 \
 && apt-get clean \
 && rm -rf /tmp/*.deb /var/lib/apt/lists/*
USER 10001:10001
ENV HERO_DATA_DIR=/var/lib/hero-supervisor
VOLUME /var/lib/hero-supervisor
EXPOSE 8082 7946 7946/udp
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["hero-supervisor", "health", "--ready"]
ENTRYPOINT ["hero-supervisor"]
CMD ["node"]
