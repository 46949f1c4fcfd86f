import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import * as Toml from "effect/encoding/Toml"
import { convertEmq } from "../../../src/cli/import/convertEmq.ts"
import { convertMosquitto, mosquittoLines } from "../../../src/cli/import/convertMosquitto.ts"
import { flattenHocon, flattenLines, flattenTerms } from "../../../src/cli/import/flatSettings.ts"
import { decodeSettings } from "../../../src/config/decodeSettings.ts"
import { parseSettings } from "../../../src/config/parseSettings.ts"

/** The tables of the result, which has to be valid, and its comments. */
const read = (toml: string) => {
  Result.getOrThrow(decodeSettings([Result.getOrThrow(parseSettings("a.toml", toml))]))
  const tree = JSON.parse(JSON.stringify(Result.getOrThrow(Toml.parse(toml))))
  return { tree, notes: toml.split("\n").filter((line) => line.startsWith("#   ")) }
}

const mosquitto = (...lines: ReadonlyArray<string>) =>
  read(convertMosquitto(mosquittoLines("m.conf", lines.join("\n"))).toToml("m.conf"))

describe("Mosquitto's settings", () => {
  it("without a listener: clients of this machine alone", () => {
    const { tree } = mosquitto("# nothing")
    assert.deepStrictEqual(tree.listeners, { tcp: { port: 1883, allow: ["127.0.0.0/8", "::1"] } })
    assert.strictEqual(tree.access.anonymous, "loopback")
    assert.deepStrictEqual(tree.authorization.sources, [])
  })

  it("with listeners: anonymous clients only when they are allowed", () => {
    assert.deepInclude(mosquitto("listener 1883").tree.listeners.tcp, { enabled: false })
    assert.strictEqual(mosquitto("listener 1883", "allow_anonymous true").tree.access.anonymous, "anywhere")
    const both = mosquitto("port 1884", "allow_anonymous true", "password_file /p").tree
    assert.deepStrictEqual(both.authentication.links, ["password_file", "anonymous"])
    assert.deepStrictEqual(both.listeners, { tcp: { port: 1884 } })
  })

  it("options belong to the listener before them", () => {
    const { notes, tree } = mosquitto(
      ...["listener 8883", "certfile /c", "keyfile /k", "cafile /a", "require_certificate true"],
      ...["use_identity_as_username true", "tls_version tlsv1.3", "mount_point out/"],
      ...["listener 9001 10.0.0.1", "protocol websockets", "websockets_origin https://a.example", "max_connections -1"],
      ...["listener 0 /run/m.sock", "max_connections 5", "listener 8080", "protocol http_api"],
      "allow_anonymous true"
    )
    assert.deepStrictEqual(tree.listeners, {
      tls: {
        port: 8883,
        certificate: "/c",
        key: "/k",
        ca: "/a",
        tls_versions: ["1.3"],
        mountpoint: "out/",
        client_certificate: "required",
        certificate_as: "user_name_cn"
      },
      ws: {
        address: "10.0.0.1",
        port: 9001,
        path: ["/mqtt", "/", "/ws"],
        ws_allowed_origins: ["https://a.example"],
        authentication: ["anonymous"]
      },
      tcp: { address: "unix:/run/m.sock", max_connections: 5, authentication: ["anonymous"] }
    })
    assert.deepStrictEqual(tree.authentication.links, ["certificate"])
    assert.deepStrictEqual(tree.auth_certificate.listeners, ["tls"])
    assert.deepStrictEqual(notes, ["#   m.conf:15: listener 8080  (protocol http_api is not supported)"])
  })

  it("numbers and their words for no limit", () => {
    const { tree } = mosquitto(
      ...[
        "max_inflight_messages 0",
        "max_queued_messages 500",
        "queue_qos0_messages true",
        "max_packet_size 0",
        "max_queued_bytes 1000000"
      ],
      ...["persistent_client_expiration 2m", "sys_interval 10", "persistence false", "global_max_clients -1"],
      ...["log_type warning", "log_type notice", "retain_available false", "max_keepalive 600"]
    )
    assert.deepStrictEqual(tree.session, { max_inflight: 65_535, persistent_expiry: "1440h" })
    assert.deepStrictEqual(tree.queue, { capacity: 500, store_qos0: true, max_bytes: 1_000_000 })
    assert.deepStrictEqual(tree.connection, {
      max_packet_size: 268_435_460,
      retain_available: false,
      max_keep_alive: 600
    })
    assert.deepStrictEqual([tree.sys, tree.store, tree.log], [
      { interval: "10s", mosquitto: true },
      { engine: "memory" },
      { level: "info" }
    ])
  })

  it("plugins and what has no equivalent become comments", () => {
    const { notes } = mosquitto(
      ...["listener 1883", "topic a", "max_queued_messages 9", "plugin /x.so", "pid_file /p", "what_is_this 1"],
      "allow_anonymous true"
    )
    assert.deepStrictEqual(notes, [
      "#   m.conf:2: topic a  (there is no connection before this line)",
      "#   m.conf:4: plugin /x.so  (emqttd cannot load plugins of Mosquitto. See authentication.links.)",
      "#   m.conf:5: pid_file /p  (emqttd needs no file: the service manager knows the process)",
      "#   m.conf:6: what_is_this 1  (no equivalent)",
      "#   m.conf:1: listener 1883  (listeners.tcp is disabled, because it would lack the protection of m.conf:4)"
    ])
  })

  it("retain_expiry_interval says when Mosquitto tidies up, and gives retained messages no expiry", () => {
    assert.isUndefined(mosquitto("retain_expiry_interval 90").tree.retain)
  })

  it("1 means true", () => {
    const { tree } = mosquitto(
      ...["per_listener_settings 1", "listener 8883", "certfile /c", "keyfile /k", "cafile /a"],
      ...["require_certificate 1", "use_identity_as_username 1", "allow_anonymous 1", "listener 1883"]
    )
    assert.deepInclude(tree.listeners.tls, { client_certificate: "required", certificate_as: "user_name_cn" })
    assert.isFalse(tree.listeners.tcp.enabled)
  })

  it.each([
    [["psk_hint plant"], ["tcp-2"]],
    [["plugin /mosquitto_dynamic_security.so"], ["tcp", "tcp-2"]],
    [["per_listener_settings true", "auth_plugin /go-auth.so"], ["tcp-2"]],
    [["clientid_prefixes secret-"], ["tcp", "tcp-2"]],
    [["use_username_as_clientid true", "acl_file /a"], ["tcp-2"]],
    [["use_username_as_clientid true", "plugin /mosquitto_persist_sqlite.so"], []]
  ])("closes the listeners that would lose the protection of %j", (lines, closed) => {
    const open = "allow_anonymous true"
    const { listeners } = mosquitto("listener 1883", open, "listener 1884", open, ...lines).tree
    assert.deepStrictEqual(Object.keys(listeners).filter((name) => listeners[name].enabled === false), closed)
  })

  it("port 0 is a Unix socket, which has an absolute path here", () => {
    const absolute = mosquitto("listener 0 /run/mqtt.sock", "allow_anonymous true")
    assert.deepStrictEqual(absolute.tree.listeners, { tcp: { address: "unix:/run/mqtt.sock" } })
    const { notes, tree } = mosquitto("listener 0 mqtt.sock", "allow_anonymous true")
    assert.deepStrictEqual(tree.listeners, { tcp: { enabled: false } })
    assert.match(
      notes[0] ?? "",
      /m\.conf:1: listener 0 mqtt\.sock {2}\(expected an IP address .* got "unix:mqtt\.sock"\)/
    )
  })

  it("the options and the plugins of Mosquitto 2.1", () => {
    const { notes, tree } = mosquitto(
      ...["listener 1883", "enable_proxy_protocol 2", "maximum_qos 1"],
      ...["global_plugin /usr/lib/mosquitto_password_file.so", "plugin_opt_password_file /p"],
      ...["plugin /usr/lib/mosquitto_acl_file.so", "plugin_opt_acl_file /a"]
    )
    assert.deepStrictEqual(notes, [])
    assert.deepStrictEqual(tree.listeners, { tcp: { port: 1883, proxy_protocol: true } })
    assert.deepStrictEqual(tree.connection, { maximum_qos: 1 })
    assert.deepStrictEqual(tree.authentication.links, ["password_file"])
    assert.deepStrictEqual(tree.auth_password_file, { path: "/p" })
    assert.deepStrictEqual(tree.authorization.sources, [{ type: "mosquitto", path: "/a" }])
  })

  it("a listener with a value that is refused here is closed, not opened without it", () => {
    const { notes, tree } = mosquitto(
      "listener 1883",
      "mount_point a/#/",
      "allow_anonymous true",
      "max_keepalive 99999"
    )
    assert.deepStrictEqual(tree.listeners.tcp, { port: 1883, enabled: false })
    assert.match(notes[0] ?? "", /m\.conf:2: mount_point a\/#\/ {2}\(expected a topic/)
    assert.match(notes[1] ?? "", /m\.conf:4: max_keepalive 99999 {2}\(expected a whole number/)
  })

  it("each listener keeps its own way of authentication", () => {
    const { tree } = mosquitto(
      ...["per_listener_settings true", "listener 1883 10.0.0.1", "allow_anonymous true"],
      ...["listener 1884", "password_file /p"]
    )
    assert.strictEqual(tree.access.anonymous, "anywhere")
    assert.deepStrictEqual(tree.authentication.links, ["anonymous"])
    assert.deepStrictEqual(tree.listeners["tcp-2"].authentication, ["password_file"])
    const global = mosquitto("listener 1883", "listener_allow_anonymous true", "listener 1884", "password_file /p").tree
    assert.deepStrictEqual(global.authentication.links, ["password_file", "anonymous"])
    assert.deepStrictEqual(global.listeners["tcp-2"].authentication, ["password_file"])
  })

  it("a listener that nobody may use, or with users of its own, is closed", () => {
    const { notes, tree } = mosquitto(
      ...["per_listener_settings true", "listener 1883", "password_file /p", "listener 1884", "password_file /q"],
      "listener 1885"
    )
    assert.deepStrictEqual(tree.listeners, {
      "tcp": { port: 1883 },
      "tcp-2": { type: "tcp", port: 1884, enabled: false },
      "tcp-3": { type: "tcp", port: 1885, enabled: false }
    })
    assert.strictEqual(tree.access.anonymous, "nowhere")
    assert.lengthOf(notes, 3)
  })
})

describe("Mosquitto's bridges", () => {
  const peer = "address broker.invalid"
  const bridgesOf = (...lines: ReadonlyArray<string>) => {
    const { notes, tree } = mosquitto("connection cloud", ...lines)
    return { notes, bridge: tree.bridges?.cloud, bridges: tree.bridges }
  }
  const topicsOf = (...lines: ReadonlyArray<string>) => bridgesOf(peer, ...lines).bridge?.topics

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
      clean_start: false,
      ca: "/ca.pem",
      certificate: "/c.pem",
      key: "/k.pem",
      verify_name: true,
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
      "#   m.conf:8: listener 1883  (this listener is disabled, because no client may connect to it)"
    ])
    assert.deepStrictEqual(bridge, {
      addresses: ["mqtt://a.invalid", "mqtt://b.invalid:1884", "mqtt://[fe80::1]:1885"],
      round_robin: true,
      client_id: "c",
      username: "u",
      password: "p",
      user: "gateway",
      queue_messages: 500,
      topics: [{ filter: "a" }]
    })
  })

  it("topics in all forms", () => {
    assert.deepStrictEqual(topicsOf("topic # both 2 local/ remote/"), [
      { filter: "#", direction: "both", qos: 2, local_prefix: "local/", remote_prefix: "remote/" }
    ])
    assert.deepStrictEqual(topicsOf(`topic "" OUT 0 a/b c/d # renamed`), [
      { filter: "", qos: 0, local_prefix: "a/b", remote_prefix: "c/d" }
    ])
    assert.deepStrictEqual(topicsOf(`topic "my house/#" in`, "topic\ta/+ out\t1\tx/", `topic b in 0 "" "r/"`), [
      { filter: "my house/#", direction: "in" },
      { filter: "a/+", qos: 1, local_prefix: "x/" },
      { filter: "b", direction: "in", qos: 0, remote_prefix: "r/" }
    ])
  })

  it("a topic that Mosquitto or emqttd refuses is named, and the others stay", () => {
    const { bridge, notes } = bridgesOf(
      peer,
      "topic a sideways",
      `topic "" out 0 x`,
      "topic b",
      "topic c/#/d",
      "topic e"
    )
    assert.deepStrictEqual(bridge?.topics, [{ filter: "b" }, { filter: "e" }])
    assert.lengthOf(notes, 3)
    assert.match(notes.join("\n"), /m\.conf:3: topic a sideways .*\n.*m\.conf:4: topic "" .*\n.*m\.conf:6: topic c/)
  })

  it("a lazy bridge waits for as many messages as before", () => {
    assert.deepInclude(bridgesOf(peer, "topic a", "start_type lazy").bridge, { start: "lazy", lazy_messages: 10 })
    assert.deepInclude(bridgesOf(peer, "topic a", "start_type lazy", "threshold 3", "idle_timeout 9").bridge, {
      lazy_messages: 3,
      lazy_idle: "9s"
    })
  })

  it("the state is shown under the same topics as before", () => {
    const topic = "notification_topic state/plant-1"
    const topicsWith = (...lines: ReadonlyArray<string>) => {
      const { bridge, notes } = bridgesOf(peer, "topic a", topic, ...lines)
      assert.deepStrictEqual(notes, [])
      return [bridge?.local_status_topic, bridge?.remote_status_topic]
    }
    assert.deepStrictEqual(topicsWith("notifications true"), ["state/plant-1", "state/plant-1"])
    assert.deepStrictEqual(topicsWith("notifications_local_only true"), ["state/plant-1", undefined])
    assert.deepStrictEqual(topicsWith("notifications false"), [undefined, undefined])
    const { bridge, notes } = bridgesOf(peer, "topic a", "notification_topic $SYS/broker/connection/x/state")
    assert.deepStrictEqual(bridge, { addresses: ["mqtt://broker.invalid"], topics: [{ filter: "a" }] })
    assert.lengthOf(notes, 1)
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
    assert.deepStrictEqual(notes, ["#   m.conf:5: bridge_certfile /c  (missing: certificate needs it)"])
    assert.deepInclude(bridge, { addresses: ["mqtts://broker.invalid"], ca: "/a", start: "manual" })
  })

  it("a bridge without an address or topics is named and left out", () => {
    const { bridges, notes } = bridgesOf("topic a", "connection b", peer, "connection c", "address x:y", "topic a")
    assert.isUndefined(bridges)
    assert.deepStrictEqual(notes.map((note) => note.replace(/ {2}\(.*/, "")), [
      "#   m.conf:1: connection cloud",
      "#   m.conf:3: connection b",
      "#   m.conf:6: address x:y"
    ])
  })

  it("names become valid and stay apart", () => {
    const section = (name: string, topic: string) => [`connection ${name}`, peer, `topic ${topic}`]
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
    assert.deepStrictEqual(aws.bridge?.topics, [{ filter: "a" }, { filter: "b" }])
    assert.match(aws.notes.join(), /m\.conf:4: topic a out 2 {2}\(AWS IoT Core accepts at most QoS 1\)/)
  })
})

describe("settings of the original and its successors", () => {
  it("emq.conf", () => {
    const text = [
      ...[
        "## EMQ",
        "node.name = emq@10.0.0.1",
        "node.cookie = x",
        "mqtt.allow_anonymous = false",
        "mqtt.acl_nomatch = deny"
      ],
      ...["mqtt.acl_file = etc/acl.conf", "mqtt.max_packet_size = 64KB", "mqtt.client.idle_timeout = 30s"],
      ...["mqtt.session.max_inflight = 0", "mqtt.session.expiry_interval = 2h", "mqtt.mqueue.max_length = 0"],
      ...["mqtt.broker.sys_interval = 60", "mqtt.keepalive_backoff = 0.75", "listener.tcp.external = 0.0.0.0:1883"],
      ...["listener.tcp.external.max_clients = 1000", "listener.tcp.external.access.1 = allow 10.0.0.0/8"],
      ...[
        "listener.tcp.external.access.2 = deny all",
        "listener.tcp.internal = 127.0.0.1:11883",
        "listener.ssl.external = 8883"
      ],
      ...["listener.ssl.external.certfile = c.pem", "listener.ssl.external.keyfile = k.pem"]
    ].join("\n")
    const { tree } = read(convertEmq(flattenLines("emq.conf", text)).toToml("emq.conf"))
    assert.deepStrictEqual(tree, {
      node: { name: "emq@10.0.0.1" },
      access: { anonymous: "nowhere" },
      authorization: { no_match: "deny", sources: [{ type: "acl_config", path: "etc/acl.conf" }] },
      connection: { max_packet_size: "64KiB", connect_timeout: "30s", keep_alive_multiplier: 1.5 },
      session: { max_inflight: 65_535, persistent_expiry: "2h" },
      queue: { capacity: 10_000_000 },
      sys: { interval: "60s" },
      listeners: {
        "tcp": { address: "0.0.0.0", port: 1883, max_connections: 1000, allow: ["10.0.0.0/8"] },
        "tcp-2": { type: "tcp", address: "127.0.0.1", port: 11_883 },
        "tls": { port: 8883, certificate: "c.pem", key: "k.pem" }
      }
    })
  })

  it("the values of an inner zone or a bridge do not become those of all clients", () => {
    const text = [
      ...["allow_anonymous = false", "zone.external.max_inflight = 32", "zone.internal.allow_anonymous = true"],
      ...["zone.internal.max_inflight = 128", "bridge.mqtt.aws.retry_interval = 20s"]
    ].join("\n")
    const { notes, tree } = read(convertEmq(flattenLines("emqx.conf", text)).toToml("emqx.conf"))
    assert.deepStrictEqual(tree, { access: { anonymous: "nowhere" }, session: { max_inflight: 32 } })
    assert.lengthOf(notes, 3)
  })

  it("users of EMQX 5 keep their own mount points, and gain no rights when their rules stay behind", () => {
    const text = [
      'listeners.tcp.default { bind = 1883, mountpoint = "users/${username}/" }',
      "authorization { no_match = allow, sources = [{ type = built_in_database }] }"
    ].join("\n")
    const { tree } = read(convertEmq(flattenHocon("emqx.conf", text)).toToml("emqx.conf"))
    assert.strictEqual(tree.listeners.tcp.mountpoint, "users/%u/")
    assert.deepStrictEqual(tree.authorization, { no_match: "deny", sources: [] })
  })

  it("emq.conf of EMQ 2.0, whose listeners have no names", () => {
    const text = ["mqtt.client_idle_timeout = 10", "mqtt.queue.qos0 = false", "mqtt.queue.max_length = infinity"]
      .concat(
        ["mqtt.listener.tcp = 1884", "mqtt.listener.tcp.max_clients = 100", "mqtt.listener.http = 8083"]
      ).join("\n")
    const { notes, tree } = read(convertEmq(flattenLines("emq.conf", text)).toToml("emq.conf"))
    assert.deepStrictEqual([tree.connection, tree.queue], [
      { connect_timeout: "10s" },
      { store_qos0: false, capacity: 10_000_000 }
    ])
    assert.deepStrictEqual(tree.listeners, { tcp: { port: 1884, max_connections: 100 }, ws: { port: 8083 } })
    assert.lengthOf(notes, 0)
  })

  it("a comment behind a value is none of it, and a damaged rule does not open anything", () => {
    const text = "mqtt.acl_nomatch = deny. # x\nnode.name = emq@10.0.0.1 # y"
    const { notes, tree } = read(convertEmq(flattenLines("emq.conf", text)).toToml("emq.conf"))
    assert.deepStrictEqual([tree.node, tree.authorization], [{ name: "emq@10.0.0.1" }, { no_match: "deny" }])
    assert.lengthOf(notes, 1)
  })

  it("emqttd.config", () => {
    const text = `%% emqttd\n[{kernel, [{start_timer, true}]},\n {emqttd, [
      {access, [{auth, [{clientid, [{password, no}, {file, "etc/clients.config"}]}, {anonymous, []}]},
                {acl, [{internal, [{file, "etc/acl.config"}, {nomatch, deny}]}]}]},
      {mqtt, [{packet, [{max_clientid_len, 1024}, {max_packet_size, 65536}]}, {session, [{max_inflight, 100}]}]},
      {listeners, [{mqtt, 1883, [{acceptors, 16}, {max_clients, 8192}]}, {mqtt, {"127.0.0.1", 1884}, []}]}
    ]}\n].`
    const { notes, tree } = read(convertEmq(flattenTerms("emqttd.config", text)).toToml("emqttd.config"))
    assert.match(notes.join("\n"), /emqttd\.config:4: .*auth\.anonymous.*emqttd refuses clients/)
    assert.deepStrictEqual(tree.authentication.links, ["client_id_file", "anonymous"])
    assert.deepStrictEqual(tree.auth_client_id_file, { path: "etc/clients.config" })
    assert.deepStrictEqual(tree.authorization, {
      sources: [{ type: "acl_config", path: "etc/acl.config" }],
      no_match: "deny"
    })
    assert.deepStrictEqual(tree.connection, { max_client_id_length: 1024, max_packet_size: 65_536 })
    assert.deepStrictEqual(tree.listeners, {
      "tcp": { port: 1883, max_connections: 8192 },
      "tcp-2": { type: "tcp", address: "127.0.0.1", port: 1884 }
    })
  })

  it("EMQX 5", () => {
    const text = `# EMQX\nnode { name = "emqx@10.0.0.1", cookie = "x" }
      listeners.tcp.default { bind = "0.0.0.0:1883", max_connections = 100 }
      listeners.ssl.default {\n bind = 8883\n ssl_options { certfile = "c.pem", keyfile = "k.pem", cacertfile = "a.pem"
        verify = verify_peer, fail_if_no_peer_cert = true } }
      mqtt.max_packet_size = 1MB // large
      mqtt { session_expiry_interval: 2h, max_mqueue_len: infinity }
      authorization { no_match = deny, sources = [{ type = file, enable = true, path = "etc/acl.conf" }] }`
    const { tree } = read(convertEmq(flattenHocon("emqx.conf", text)).toToml("emqx.conf"))
    assert.deepStrictEqual(tree.listeners, {
      tcp: { address: "0.0.0.0", port: 1883, max_connections: 100 },
      tls: { port: 8883, certificate: "c.pem", key: "k.pem", ca: "a.pem", client_certificate: "required" }
    })
    assert.deepStrictEqual(tree.connection, { max_packet_size: "1MiB" })
    assert.deepStrictEqual(tree.session, { persistent_expiry: "2h" })
    assert.deepStrictEqual(tree.queue, { capacity: 10_000_000 })
    assert.deepStrictEqual(tree.authorization.no_match, "deny")
    assert.strictEqual(tree.access.anonymous, "anywhere")
  })

  it("any text is read to its end, and nothing is found twice", () => {
    const pieces = ["{", "}", "[", "]", "=", ":", ",", '"', '"""', "a", "b.c", "\n", " ", "#", "//", "\\", "1"]
    let seed = 5
    const random = (below: number) => (seed = (seed * 48_271) % 2_147_483_647) % below
    for (let run = 0; run < 500; run++) {
      const pattern = Array.from({ length: 1 + random(6) }, () => pieces[random(pieces.length)]).join("")
      const text = pattern.repeat(200)
      assert.isAtMost(flattenHocon("a", text).length, text.length, JSON.stringify(pattern))
    }
  })
})
