"""The Python libraries behind the command line that Library.ts describes."""

import asyncio
import os
import ssl
import sys
import threading

import aiomqtt
import gmqtt
from paho.mqtt import client as paho

HOST, SESSION_SECONDS = "127.0.0.1", 3600
VARIANT, PORT, NAME, QOS = sys.argv[1], int(sys.argv[2]), sys.argv[3], int(sys.argv[4])
# Long lines of two threads would mix.
OUTPUT = threading.Lock()


def say(line):
    with OUTPUT:
        sys.stdout.write(f"{line}\n")
        sys.stdout.flush()


def received(payload):
    say(f"received {payload.decode()}")


async def lines():
    reader = asyncio.StreamReader()
    protocol = asyncio.StreamReaderProtocol(reader)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)
    async for line in reader:
        yield line.decode().split()


def log_in(client):
    def read_files(*_):
        context.load_verify_locations(os.environ["MQTT_CA"])
        context.load_cert_chain(os.environ["MQTT_CERTIFICATE"], os.environ["MQTT_KEY"])

    if "MQTT_USERNAME" in os.environ:
        client.username_pw_set(os.environ["MQTT_USERNAME"], os.environ["MQTT_PASSWORD"])
    if "MQTT_CA" in os.environ:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        client.tls_set_context(context)
        client.on_pre_connect = read_files


async def run_paho(client, **session):
    loop, payloads = asyncio.get_running_loop(), {}

    def report(message_id, reason):
        payload = payloads.pop(message_id, "")
        say(f"failed {reason}" if reason.is_failure else f"acknowledged {payload}")

    def on_publish(_client, _data, message_id, reason, _properties):
        # Paho's thread may get here before `publish` has returned the ID.
        loop.call_soon_threadsafe(report, message_id, reason)

    log_in(client)
    client.on_connect = lambda *_: client.subscribe(NAME, QOS)
    client.on_subscribe = lambda *_: say("ready")
    client.on_message = lambda _client, _data, message: received(message.payload)
    client.on_publish = on_publish
    client.connect(HOST, PORT, **session)
    client.loop_start()
    async for topic, payload in lines():
        payloads[client.publish(topic, payload, QOS).mid] = payload


async def paho3():
    api = paho.CallbackAPIVersion.VERSION2
    await run_paho(paho.Client(api, NAME, clean_session=False))


async def paho5():
    client = paho.Client(paho.CallbackAPIVersion.VERSION2, NAME, protocol=paho.MQTTv5)
    properties = paho.Properties(paho.PacketTypes.CONNECT)
    properties.SessionExpiryInterval = SESSION_SECONDS
    await run_paho(client, clean_start=False, properties=properties)


async def aiomqtt3():
    client = aiomqtt.Client(HOST, PORT, identifier=NAME, clean_session=False)
    connected = asyncio.Event()

    async def stay_connected():
        while True:
            try:
                async with client:
                    await client.subscribe(NAME, QOS)
                    connected.set()
                    say("ready")
                    async for message in client.messages:
                        received(message.payload)
            except aiomqtt.MqttError as error:
                print(error, file=sys.stderr)
                connected.clear()
                await asyncio.sleep(0.5)

    connection = asyncio.create_task(stay_connected())
    async for topic, payload in lines():
        await connected.wait()
        try:
            await client.publish(topic, payload, QOS)
        except aiomqtt.MqttError as error:
            say(f"failed {error}")
    connection.cancel()


async def gmqtt5():
    client = gmqtt.Client(
        NAME, clean_session=False, session_expiry_interval=SESSION_SECONDS
    )
    client.on_subscribe = lambda *_: say("ready")
    client.on_message = lambda _client, _topic, payload, *_: received(payload)
    await client.connect(HOST, PORT)
    client.subscribe(NAME, QOS)
    async for topic, payload in lines():
        while True:
            try:
                client.publish(topic, payload, QOS)
                break
            except OverflowError:  # The window is full.
                await asyncio.sleep(0.002)


variants = {run.__name__: run for run in (paho3, paho5, aiomqtt3, gmqtt5)}
asyncio.run(variants[VARIANT]())
