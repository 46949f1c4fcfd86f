# Builds a container image with the compiled executable:
#   make build && docker build -f packaging/Dockerfile -t emqttd .
# For another platform, run `make release` and pass its executable:
#   --build-arg BINARY=dist/targets/linux-arm64/emqttd
FROM debian:bookworm-slim

ARG BINARY=dist/emqttd
ARG VERSION=0.5.0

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

COPY --chmod=0755 ${BINARY} /usr/bin/emqttd
COPY LICENSE dist/papers/THIRD-PARTY-LICENSES dist/papers/emqttd.toml /usr/share/doc/emqttd/

USER emqttd
WORKDIR /var/lib/emqttd
ENV EMQTTD_NODE__DATA_DIR=/var/lib/emqttd EMQTTD_LOG__FORMAT=logfmt EMQTTD_HTTP__ADDRESS=0.0.0.0
VOLUME /var/lib/emqttd
EXPOSE 1883 8883 8083 8084 18083

HEALTHCHECK --interval=10s --timeout=5s --start-period=5s CMD ["/usr/bin/emqttd", "ctl", "status"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/emqttd"]
