# Build from the repository's root (docs/operations/containers.md):
#   docker build -f deploy/Dockerfile -t hero-supervisor .
# After `make dist`, add --target prebuilt to skip compiling.
ARG SWIFT_IMAGE=docker.io/library/swift:6.3-bookworm
ARG BASE_IMAGE=docker.io/library/debian:bookworm-slim

FROM ${BASE_IMAGE} AS base
# The ID is fixed, so that volumes stay usable across images and Kubernetes can verify runAsNonRoot.
RUN groupadd --gid 10001 hero-supervisor \
 && useradd --uid 10001 --gid 10001 --no-log-init --home-dir /tmp --shell /usr/sbin/nologin hero-supervisor \
 && install -d -m 700 -o 10001 -g 10001 /var/lib/hero-supervisor \
 && apt-get update && apt-get install -y --no-install-recommends ca-certificates python3 && rm -r /var/lib/apt/lists/*
ENV HERO_DATA_DIR=/var/lib/hero-supervisor
VOLUME /var/lib/hero-supervisor
EXPOSE 8082 7946 7946/udp
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["hero-supervisor", "health", "--ready"]
ENTRYPOINT ["hero-supervisor"]
CMD ["node"]

FROM base AS prebuilt
COPY .build/dist/*.deb /tmp/
RUN apt-get update && apt-get install -y --no-install-recommends /tmp/*.deb && rm -r /tmp/*.deb /var/lib/apt/lists/*
USER 10001:10001

FROM ${SWIFT_IMAGE} AS build
WORKDIR /src
COPY scripts/deps scripts/
COPY Makefile ./
RUN scripts/deps make && make deps
COPY . .
RUN make dist

FROM base
COPY --from=build /src/.build/dist/*.deb /tmp/
RUN apt-get update && apt-get install -y --no-install-recommends /tmp/*.deb && rm -r /tmp/*.deb /var/lib/apt/lists/*
USER 10001:10001
