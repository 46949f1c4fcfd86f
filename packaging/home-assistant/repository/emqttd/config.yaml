name: emqttd
version: "0.6.0"
slug: emqttd
description: MQTT broker with a crash-safe store and a dashboard
url: https://github.com/emqttd/emqttd
arch: [aarch64, amd64]
image: ghcr.io/emqttd/emqttd/home-assistant-{arch}
startup: system
# Above node.shutdown_timeout.
timeout: 30
# /readyz fails on a full disk, which a restart does not repair.
watchdog: http://[HOST]:18083/livez
# /tmp has the generated settings and the password file.
tmpfs: true
map:
  - type: ssl
  - type: share

auth_api: true
# Tells whether Home Assistant runs, and who its administrators are.
homeassistant_api: true
discovery: [mqtt]
services: [mqtt:provide]

ingress: true
ingress_port: 18083
panel_icon: mdi:transit-connection-variant
panel_title: MQTT broker
panel_admin: true

# src/backup.ts explains these.
backup: hot
backup_pre: env APP_HOOK=backup_pre BUN_OPTIONS=--preload=/usr/lib/emqttd/home-assistant/main.ts emqttd
backup_post: env APP_HOOK=backup_post BUN_OPTIONS=--preload=/usr/lib/emqttd/home-assistant/main.ts emqttd
backup_exclude: [store-is-live, broker-in-backup]

ports:
  1883/tcp: 1883
  1884/tcp: 1884
  8883/tcp: 8883
  8884/tcp: 8884

options:
  logins: []
  log_dest: []
  log_type: []
  require_certificate: false
  certfile: fullchain.pem
  keyfile: privkey.pem
  customize:
    active: false
    folder: mosquitto
  broker_entities: true
  copy_retained: false
schema:
  logins:
    - username: str
      password: password
      password_pre_hashed: bool?
  log_dest:
    - list(none|stdout|stderr|topic)?
  log_type:
    - list(none|debug|error|warning|notice|information|subscribe|unsubscribe|websockets|all)?
  require_certificate: bool
  certfile: str
  cafile: str?
  keyfile: str
  customize:
    active: bool
    folder: str
  debug: bool?
  # Optional, so that the options of Mosquitto's app can be pasted as they are. The Supervisor adds the defaults.
  broker_entities: bool?
  copy_retained: bool?
