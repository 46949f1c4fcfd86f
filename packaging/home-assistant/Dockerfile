# Builds the image of the app for Home Assistant from the broker's image:
#   docker build --build-arg BASE=emqttd -t emqttd-home-assistant packaging/home-assistant
ARG BASE
FROM ${BASE} AS broker

# This drops the user, the volume and the health check of that image. The check would start a process and write to the
# disk every 10 s. After `HEALTHCHECK NONE`, the Supervisor would wait forever for its result.
FROM scratch
COPY --from=broker / /
COPY src /usr/lib/emqttd/home-assistant

ARG VERSION
ARG ARCH=amd64
LABEL io.hass.type="addon" \
      io.hass.version="${VERSION}" \
      io.hass.arch="${ARCH}" \
      org.opencontainers.image.title="emqttd for Home Assistant" \
      org.opencontainers.image.source="https://github.com/emqttd/emqttd" \
      org.opencontainers.image.licenses="MIT" \
      org.opencontainers.image.version="${VERSION}"

ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin EMQTTD_CONFIG=/tmp/emqttd.yaml
ENTRYPOINT ["env", "BUN_OPTIONS=--preload=/usr/lib/emqttd/home-assistant/main.ts", "emqttd"]
