# Builds the container image. This compiles the broker in a container, and needs only Docker or Podman:
#   docker build -f packaging/Dockerfile --target from-source -t localhost/emqttd .
# Without --target, the image gets the executable of `make build`. For another platform, pass that of `make release`:
#   --build-arg BINARY=dist/targets/linux-arm64/emqttd
FROM docker.io/library/node:22-bookworm AS build
WORKDIR /checkout
COPY Makefile package.json package-lock.json .npmrc tsconfig.json LICENSE ./
COPY etc etc
COPY packaging packaging
COPY scripts scripts
COPY docs docs
COPY src src
RUN make build

FROM docker.io/library/debian:bookworm-slim AS runtime

ARG VERSION=0.6.0

LABEL org.opencontainers.image.title="emqttd" \
      org.opencontainers.image.description="MQTT broker, versions 3.1, 3.1.1 and 5" \
      org.opencontainers.image.source="https://github.com/emqttd/emqttd" \
      org.opencontainers.image.licenses="MIT" \
      org.opencontainers.image.version="${VERSION}"

# /etc/emqttd has no emqttd.toml, because `emqttd init` could not write beside it. The broker reads conf.d without one.
RUN groupadd --gid 1000 emqttd && \
    useradd --uid 1000 --gid 1000 --no-create-home --home-dir /var/lib/emqttd --shell /usr/sbin/nologin emqttd && \
    install -d -o emqttd -g emqttd -m 0700 /var/lib/emqttd && \
    install -d /etc/emqttd/conf.d

COPY --chmod=0755 packaging/check-processor /usr/share/emqttd/check-processor
COPY LICENSE /usr/share/doc/emqttd/

USER emqttd
WORKDIR /var/lib/emqttd
ENV EMQTTD_NODE__DATA_DIR=/var/lib/emqttd EMQTTD_LOG__FORMAT=logfmt EMQTTD_HTTP__ADDRESS=0.0.0.0
VOLUME /var/lib/emqttd
EXPOSE 1883 8883 8083 8084 18083

HEALTHCHECK --interval=10s --timeout=5s --start-period=5s CMD ["/usr/bin/emqttd", "ctl", "status"]
STOPSIGNAL SIGTERM
# This is bash, because sh would drop variables with a hyphen in their name.
ENTRYPOINT ["/bin/bash", "-c", "/usr/share/emqttd/check-processor /usr/bin/emqttd && exec /usr/bin/emqttd \"$@\"", "emqttd"]

FROM runtime AS from-source
COPY --from=build /checkout/dist/emqttd /usr/bin/emqttd
COPY --from=build /checkout/dist/papers/THIRD-PARTY-LICENSES /checkout/dist/papers/emqttd.toml /usr/share/doc/emqttd/

FROM runtime
ARG BINARY=dist/emqttd
COPY --chmod=0755 ${BINARY} /usr/bin/emqttd
COPY dist/papers/THIRD-PARTY-LICENSES dist/papers/emqttd.toml /usr/share/doc/emqttd/
