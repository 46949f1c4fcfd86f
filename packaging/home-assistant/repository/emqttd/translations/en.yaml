configuration:
  logins:
    name: Logins
    description: MQTT users beside those of Home Assistant. They also work while Home Assistant is down.
  log_dest:
    name: Log destinations
    description: The log always goes to the tab Log. With "none" it has only errors.
  log_type:
    name: Log types
    description: The most detailed type sets the log level.
  require_certificate:
    name: Require a client certificate
    description: Clients of the TLS ports need a certificate from the CA file, and a password.
  certfile:
    name: Certificate file
    description: The certificate and its chain, in /ssl. The TLS ports open if it and the key are valid.
  cafile:
    name: CA file
    description: The CA that signs client certificates, in /ssl.
  keyfile:
    name: Private key file
    description: The key of the certificate, in /ssl.
  customize:
    name: Mosquitto's files
    description: Converts access rules, limits and bridges from the files *.conf in this folder of /share.
  debug:
    name: Debug log
    description: Logs each connection.
  broker_entities:
    name: Entities of the broker
    description: Shows the broker's health, alerts, clients and free disk space in Home Assistant.
  copy_retained:
    name: Copy retained messages
    description: Copies the retained messages of the running Mosquitto app once, at the next start.
network:
  1883/tcp: MQTT
  1884/tcp: MQTT over WebSocket
  8883/tcp: MQTT over TLS
  8884/tcp: MQTT over WebSocket and TLS
