import { assert, describe, it } from "@effect/vitest"
import { mosquitto } from "./converted.ts"

describe("Mosquitto's bridges", () => {
  const address = "address broker.invalid"
  const bridgesOf = (...lines: ReadonlyArray<string>) => {
    const { notes, tree } = mosquitto("connection cloud", ...lines)
    return { notes, bridge: tree.bridges?.cloud, bridges: tree.bridges }
  }
  const topicsOf = (...lines: ReadonlyArray<string>) => bridgesOf(address, ...lines).bridge?.topics

  it("all settings that a gateway usually has", () => {
    const { bridge, notes } = bridgesOf(
      ...["address broker.invalid:8883", "topic sensors/# out 1", 'topic commands/# in 1 "" plant-1/'],
      ...["remote_clientid plant-1", "remote_username u", "remote_password p w #1", "cleansession false"],
      ...["bridge_cafile /ca.pem", "bridge_certfile /c.pem", "bridge_keyfile /k.pem", "bridge_insecure false"],
      ...[
        "bridge_protocol_version mqttv311",
        "bridge_tls_version tlsv1.2",
        "try_private false",
        "start_type automatic"
      ],
      ...["notifications false", "bridge_attempt_unsubscribe false", "keepalive_interval 300", "restart_timeout 10 60"]
    )
    assert.deepStrictEqual(notes, [])
    assert.deepStrictEqual(bridge, {
      addresses: ["mqtts://broker.invalid"],
      client_id: "plant-1",
      username: "u",
      password: "p w #1",
      protocol: "3.1.1",
      bridge_bit: false,
      ca: "/ca.pem",
      certificate: "/c.pem",
      key: "/k.pem",
      keep_alive: "300s",
      retry_min: "10s",
      retry_max: "60s",
      topics: [{ filter: "sensors/#", qos: 1 }, {
        filter: "commands/#",
        direction: "in",
        qos: 1,
        remote_prefix: "plant-1/"
      }]
    })
  })

  it("the old names of options, several addresses, and limits of queues outside the section", () => {
    const { bridge, notes } = bridgesOf(
      ...["addresses a.invalid b.invalid:1884 fe80::1:1885 # spare", "round_robin true", "topic a", "clientid c"],
      ...["username u", "password p", "listener 1883", "local_username gateway", "max_queued_messages 500"],
      "max_queued_bytes 0"
    )
    assert.deepStrictEqual(notes, [
      "#   m.conf:8: listener 1883  (listeners.tcp is disabled: no client may connect to it)",
      "#   m.conf:9: local_username gateway  (as in Mosquitto, no access rule limits the bridge; its setting user would apply them)"
    ])
    assert.deepStrictEqual(bridge, {
      addresses: ["mqtt://a.invalid", "mqtt://b.invalid:1884", "mqtt://[fe80::1]:1885"],
      round_robin: true,
      client_id: "c",
      username: "u",
      password: "p",
      protocol: "3.1.1",
      retry_min: "5s",
      retry_max: "30s",
      remote_status_topic: "$SYS/broker/connection/c/state",
      queue_messages: 500,
      when_full: "drop_newest",
      topics: [{ filter: "a", qos: 0 }]
    })
  })

  it("absent options have the defaults of Mosquitto", () => {
    assert.deepStrictEqual(bridgesOf(address, "topic a").bridge, {
      addresses: ["mqtt://broker.invalid"],
      protocol: "3.1.1",
      client_id: "barn.cloud",
      retry_min: "5s",
      retry_max: "30s",
      remote_status_topic: "$SYS/broker/connection/barn.cloud/state",
      topics: [{ filter: "a", qos: 0 }]
    })
    const version5 = bridgesOf(address, "topic a", "bridge_protocol_version mqttv50").bridge
    assert.deepInclude(version5, { protocol: "5", session_expiry: "0s" })
  })

  it.each([
    [["bridge_protocol_version mqttv31"]],
    [["bridge_protocol_version mqttv50", "try_private false"]],
    [["cleansession true"]],
    [["start_type once"]],
    [["keepalive_interval 65535"]],
    [["restart_timeout 1 9 30"]],
    [["bridge_cafile /ca", "bridge_tls_version tlsv1.3"]],
    [["bridge_cafile /ca", "bridge_capath /etc/ssl/certs"]],
    [["bridge_alpn mqtt"]],
    [["bridge_max_packet_size 1000"]],
    [["topic # out 1"]]
  ])("names the change of %j", (lines) => {
    const { bridge, notes } = bridgesOf(address, "topic a", ...lines)
    assert.lengthOf(notes, 1)
    assert.include(notes[0], `: ${lines.at(-1)}  (`)
    assert.isUndefined(bridge.start)
  })

  it("an entry that renames counts before one that does not", () => {
    assert.deepStrictEqual(topicsOf("topic #", "topic # out 0 a/ b/"), [
      { filter: "#", qos: 0, local_prefix: "a/", remote_prefix: "b/" },
      { filter: "#", qos: 0 }
    ])
  })

  it("keeps topics that would circle with MQTT 3.1.1, and says that it tries MQTT 5", () => {
    const { bridges, notes } = bridgesOf(
      ...[address, "bridge_protocol_version mqttv311", "topic a", "connection back", address],
      ...["bridge_protocol_version mqttv50", "topic a in"]
    )
    assert.deepStrictEqual([bridges.cloud.protocol, bridges.cloud.topics.length], ["auto", 1])
    assert.include(notes.join(), "tries MQTT 5")
  })

  it("topics in all forms", () => {
    assert.deepStrictEqual(topicsOf("topic # both 2 local/ remote/"), [
      { filter: "#", direction: "both", qos: 2, local_prefix: "local/", remote_prefix: "remote/" }
    ])
    assert.deepStrictEqual(topicsOf(`topic "" OUT 0 a/b c/d # renamed`), [
      { filter: "", qos: 0, local_prefix: "a/b", remote_prefix: "c/d" }
    ])
    assert.deepStrictEqual(topicsOf(`topic "my house/#" in`, "topic\ta/+ out\t1\tx/", `topic b in 0 "" r/`), [
      { filter: "my house/#", direction: "in", qos: 0 },
      { filter: "a/+", qos: 1, local_prefix: "x/" },
      { filter: "b", direction: "in", qos: 0, remote_prefix: "r/" }
    ])
  })

  it("a topic that Mosquitto or emqttd refuses is named, and the others stay", () => {
    const { bridge, notes } = bridgesOf(
      address,
      "topic a sideways",
      `topic "" out 0 x`,
      "topic b",
      "topic c/#/d",
      "topic e"
    )
    assert.deepStrictEqual(bridge?.topics, [{ filter: "b", qos: 0 }, { filter: "e", qos: 0 }])
    assert.lengthOf(notes, 3)
    assert.match(notes.join("\n"), /m\.conf:3: topic a sideways .*\n.*m\.conf:4: topic "" .*\n.*m\.conf:6: topic c/)
  })

  it("a lazy bridge waits for as many messages as before", () => {
    assert.deepInclude(bridgesOf(address, "topic a", "start_type lazy").bridge, { start: "lazy", lazy_messages: 10 })
    assert.deepInclude(bridgesOf(address, "topic a", "start_type lazy", "threshold 3", "idle_timeout 9").bridge, {
      lazy_messages: 3,
      lazy_idle: "9s"
    })
  })

  it("a lazy bridge keeps messages with QoS 0, as in Mosquitto", () => {
    assert.isTrue(mosquitto("connection c", address, "topic a", "start_type lazy").tree.queue.store_qos0)
  })

  it("the state is shown under the same topics as before", () => {
    const topic = "notification_topic state/plant-1"
    const topicsWith = (...lines: ReadonlyArray<string>) => {
      const { bridge, notes } = bridgesOf(address, "topic a", topic, ...lines)
      const namesQos = notes.map((note) => note.includes(`the state "1" with QoS 0`))
      assert.deepStrictEqual(namesQos, bridge?.remote_status_topic === undefined ? [] : [true])
      return [bridge?.local_status_topic, bridge?.remote_status_topic]
    }
    assert.deepStrictEqual(topicsWith("notifications true"), ["state/plant-1", "state/plant-1"])
    assert.deepStrictEqual(topicsWith("notifications_local_only true"), ["state/plant-1", undefined])
    assert.deepStrictEqual(topicsWith("notifications false"), [undefined, undefined])
    const { bridge, notes } = bridgesOf(address, "topic a", "notification_topic $SYS/broker/connection/x/state")
    assert.strictEqual(bridge.remote_status_topic, "$SYS/broker/connection/x/state")
    assert.isUndefined(bridge.local_status_topic)
    assert.lengthOf(notes, 2)
  })

  it("a bridge with shared keys never connects without TLS, and its key is not shown", () => {
    const { bridge, notes } = bridgesOf(
      "address broker.invalid:8883",
      "topic a",
      "bridge_identity i",
      "bridge_psk 00ff"
    )
    assert.deepInclude(bridge, { addresses: ["mqtts://broker.invalid"], start: "manual" })
    assert.match(notes.join("\n"), /bridge_identity i .*shared keys.*\n.*bridge_psk \*{8} {2}\(/)
    assert.notInclude(notes.join(), "00ff")
  })

  it("a bridge that loses a setting does not connect by itself", () => {
    const { bridge, notes } = bridgesOf(
      "address broker.invalid:8883",
      "topic a",
      "bridge_cafile /a",
      "bridge_certfile /c"
    )
    assert.deepStrictEqual(notes, [
      `#   m.conf:1: connection cloud  (the bridge lacks a setting, so it has start = "manual")`,
      "#   m.conf:5: bridge_certfile /c  (missing: certificate needs it)"
    ])
    assert.deepInclude(bridge, { addresses: ["mqtts://broker.invalid"], ca: "/a", start: "manual" })
  })

  it("a bridge without an address or topics is named and left out", () => {
    const { bridges, notes } = bridgesOf("topic a", "connection b", address, "connection c", "address x:y", "topic a")
    assert.isUndefined(bridges)
    assert.deepStrictEqual(notes.map((note) => note.replace(/ {2}\(.*/, "")), [
      "#   m.conf:1: connection cloud",
      "#   m.conf:3: connection b",
      "#   m.conf:6: address x:y"
    ])
  })

  it("names become valid and stay apart", () => {
    const section = (name: string, topic: string) => [`connection ${name}`, address, `topic ${topic}`]
    const { tree } = mosquitto(...section("my.house", "a"), ...section("my/house", "b"), ...section("é", "c"))
    assert.deepStrictEqual(Object.keys(tree.bridges), ["my-house", "my-house-2", "-"])
  })

  it("a cloud service that takes no QoS 2 gets QoS 1", () => {
    const { bridge, notes } = bridgesOf("address HUB.azure-devices.net:8883", "topic a")
    assert.isUndefined(bridge)
    assert.isAbove(notes.length, 0)
    const aws = bridgesOf(
      "address ENDPOINT-ats.iot.REGION.amazonaws.com:8883",
      "bridge_cafile /ca",
      "topic a out 2",
      "topic b"
    )
    assert.deepStrictEqual(aws.bridge?.topics, [{ filter: "a" }, { filter: "b", qos: 0 }])
    assert.match(aws.notes.join(), /m\.conf:4: topic a out 2 {2}\(AWS IoT Core accepts at most QoS 1\)/)
  })
})
