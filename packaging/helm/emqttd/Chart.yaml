apiVersion: v2
name: emqttd
description: An MQTT broker, as one node or as a cluster, with SQLite or PostgreSQL
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.27.0-0"
home: https://github.com/emqttd/emqttd
keywords: [mqtt, broker, iot]
