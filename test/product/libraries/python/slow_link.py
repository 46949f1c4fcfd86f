"""Paho with its defaults and a persistent session, for slowLink.release.test.ts.

Usage: slow_link.py URL CA NAME QOS [BYTES]. It subscribes to NAME/down and prints
`ready`. With BYTES, it then publishes a message of this size to NAME/up. It prints the
size of each message that it receives.
"""

import sys
from urllib.parse import urlparse

from paho.mqtt import client as mqtt

url, ca, name, qos = urlparse(sys.argv[1]), sys.argv[2], sys.argv[3], int(sys.argv[4])
uploads = [int(size) for size in sys.argv[5:]]


def on_connect(client, _data, flags, _reason, _properties):
    if not flags.session_present:
        client.subscribe(f"{name}/down", qos)


def on_subscribe(client, *_):
    print("ready", flush=True)
    while uploads:
        client.publish(f"{name}/up", bytes(uploads.pop()), qos)


client = mqtt.Client(
    mqtt.CallbackAPIVersion.VERSION2,
    client_id=name,
    clean_session=False,
    transport="websockets" if url.scheme == "ws" else "tcp",
)
if url.scheme == "mqtts":
    client.tls_set(ca)
client.on_connect = on_connect
client.on_subscribe = on_subscribe
client.on_message = lambda _, __, message: print(len(message.payload), flush=True)
client.connect(url.hostname, url.port)
client.loop_forever()
