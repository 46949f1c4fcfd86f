import { assert, describe, it } from "@effect/vitest"
import { catalog } from "../../../../src/app/settings/catalog.ts"
import { Conversion } from "../../../../src/features/compat/import/Conversion.ts"
import { convertEmq } from "../../../../src/features/compat/import/convertEmq.ts"
import {
  type FlatSetting,
  flattenHocon,
  flattenLines,
  flattenTerms
} from "../../../../src/features/compat/import/flatSettings.ts"
import { hocon, read } from "./converted.ts"

const releases = new Map([["emqttd.config", 1], ["emq.conf", 2], ["emqx.conf", 5]])
const converted = (file: string, lines: ReadonlyArray<FlatSetting>, release = releases.get(file) ?? 0) =>
  read(convertEmq(lines, { release, etc: "etc", find: (path) => path }, new Conversion(catalog, file)).toToml())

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
    const { tree } = converted("emq.conf", flattenLines("emq.conf", text))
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
      ...["zone.internal.max_inflight = 128", "bridge.mqtt.aws.retry_interval = 20s"],
      ...[
        "listener.tcp.a = 1883",
        "listener.tcp.a.zone = external",
        "listener.tcp.b = 1884",
        "listener.tcp.b.zone = internal"
      ]
    ].join("\n")
    const { notes, tree } = converted("emqx.conf", flattenLines("emqx.conf", text), 4)
    assert.deepStrictEqual([tree.access, tree.session], [{ anonymous: "nowhere" }, {
      max_inflight: 32,
      persistent_expiry: "2h"
    }])
    assert.deepStrictEqual([tree.zones, tree.listeners["tcp-2"].zone], [
      { "tcp-2": { session: { max_inflight: 128 } } },
      "tcp-2"
    ])
    assert.lengthOf(notes, 2)
  })

  it("users of EMQX 5 keep their own mount points, and gain no rights when their rules stay behind", () => {
    const text = [
      'listeners.tcp.default { bind = 1883, mountpoint = "users/${username}/" }',
      "authorization { no_match = allow, sources = [{ type = built_in_database }] }"
    ].join("\n")
    const { tree } = converted("emqx.conf", flattenHocon(hocon(text)))
    assert.strictEqual(tree.listeners.tcp.mountpoint, "users/%u/")
    assert.deepStrictEqual(tree.authorization, { no_match: "deny", sources: [] })
  })

  it("emq.conf of EMQ 2.0, whose listeners have no names", () => {
    const text = ["mqtt.client_idle_timeout = 10", "mqtt.queue.qos0 = false", "mqtt.queue.max_length = infinity"]
      .concat(
        [
          "mqtt.listener.tcp = 1884",
          "mqtt.listener.tcp.max_clients = 100",
          "mqtt.listener.http = 8083",
          "mqtt.allow_anonymous = true"
        ]
      ).join("\n")
    const { notes, tree } = converted("emq.conf", flattenLines("emq.conf", text))
    assert.deepStrictEqual([tree.connection, tree.queue], [
      { connect_timeout: "10s" },
      { store_qos0: false, capacity: 10_000_000 }
    ])
    assert.deepStrictEqual(tree.listeners, { tcp: { port: 1884, max_connections: 100 }, ws: { port: 8083 } })
    assert.lengthOf(notes, 0)
  })

  it("a comment behind a value is none of it, and a damaged rule does not open anything", () => {
    const text =
      "mqtt.acl_nomatch = deny. # x\nnode.name = emq@10.0.0.1 # y\nmqtt.allow_anonymous = true\nlistener.tcp.a = 1"
    const { notes, tree } = converted("emq.conf", flattenLines("emq.conf", text))
    assert.deepStrictEqual([tree.node, tree.authorization], [{ name: "emq@10.0.0.1" }, {
      no_match: "deny",
      sources: []
    }])
    assert.lengthOf(notes, 1)
  })

  it("emqttd.config", () => {
    const text = `%% emqttd\n[{kernel, [{start_timer, true}]},\n {emqttd, [
      {access, [{auth, [{clientid, [{password, no}, {file, "etc/clients.config"}]}, {anonymous, []}]},
                {acl, [{internal, [{file, "etc/acl.config"}, {nomatch, deny}]}]}]},
      {mqtt, [{packet, [{max_clientid_len, 1024}, {max_packet_size, 65536}]}, {session, [{max_inflight, 100}]}]},
      {listeners, [{mqtt, 1883, [{acceptors, 16}, {max_clients, 8192}]}, {mqtt, {"127.0.0.1", 1884}, []}]}
    ]}\n].`
    const { notes, tree } = converted("emqttd.config", flattenTerms("emqttd.config", text))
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

  it.each([["1000", 0], ["5000", 5_000], ["infinity", 10_000_000]])(
    "a queue length of %s becomes %i",
    (length, capacity) => {
      const { tree } = converted("emqx.conf", flattenHocon(hocon(`mqtt.max_mqueue_len = ${length}`)))
      assert.deepInclude(tree.queue, { capacity })
    }
  )

  it("keeps cacertfile without verify_peer, because it may have the intermediates", () => {
    const text =
      `listeners.ssl.default { bind = 8883, ssl_options { certfile = "c", keyfile = "k", cacertfile = "a" } }`
    const { tree } = converted("emqx.conf", flattenHocon(hocon(text)))
    assert.deepStrictEqual(tree.listeners.tls, { port: 8883, certificate: "c", key: "k", ca: "a" })
  })

  it("EMQX 5", () => {
    const text = `# EMQX\nnode { name = "emqx@10.0.0.1", cookie = "x" }
      listeners.tcp.default { bind = "0.0.0.0:1883", max_connections = 100 }
      listeners.ssl.default {\n bind = 8883\n ssl_options { certfile = "c.pem", keyfile = "k.pem", cacertfile = "a.pem"
        verify = verify_peer, fail_if_no_peer_cert = true } }
      mqtt.max_packet_size = 2MB // large
      mqtt { session_expiry_interval: 2h, max_mqueue_len: infinity }
      authorization { no_match = deny, sources = [{ type = file, enable = true, path = "etc/acl.conf" }] }`
    const { tree } = converted("emqx.conf", flattenHocon(hocon(text)))
    assert.deepStrictEqual(tree.listeners, {
      tcp: { address: "0.0.0.0", port: 1883, max_connections: 100 },
      tls: { port: 8883, certificate: "c.pem", key: "k.pem", ca: "a.pem", client_certificate: "required" },
      ws: { port: 8083 },
      wss: { port: 8084, certificate: "etc/certs/cert.pem", key: "etc/certs/key.pem" }
    })
    assert.deepStrictEqual(tree.connection, {
      max_packet_size: "2MiB",
      max_client_id_length: 65_535,
      connect_timeout: "15s"
    })
    assert.deepStrictEqual(tree.session, { persistent_expiry: "2h" })
    assert.deepStrictEqual(tree.queue, { capacity: 10_000_000 })
    assert.deepStrictEqual(tree.authorization.no_match, "deny")
    assert.strictEqual(tree.access.anonymous, "anywhere")
  })

  it("users of EMQX 5 that stay behind do not become anonymous clients of this machine", () => {
    const text = "authentication = [{ mechanism = password_based, backend = built_in_database }]"
    assert.strictEqual(converted("emqx.conf", flattenHocon(hocon(text))).tree.access.anonymous, "nowhere")
  })

  it("notes show no secrets", () => {
    const text = [
      ...["auth.mysql.password = hush1", "auth.user.1.password = 73519", "auth.jwt.secret = hush2"],
      ...["web.hook.url = http://ann:hush3@hook.invalid/?token=hush4", "auth.http.auth_req.params = k=hush5"]
    ].join("\n")
    for (const line of flattenLines("emq.conf", text)) {
      const notes = converted("emq.conf", [line]).notes.join()
      assert.include(notes, line.key)
      assert.notMatch(notes, /hush|73519/)
    }
  })
})
