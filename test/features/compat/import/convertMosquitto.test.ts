import { assert, describe, it } from "@effect/vitest"
import { parseDynamicSecurity } from "../../../../src/access/dynamicSecurity/parseDynamicSecurity.ts"
import { atOnce } from "../../../../src/base/otp/inSlices.ts"
import { mosquitto, mosquittoOn } from "./converted.ts"

const open = "allow_anonymous true"
const closedOf = ({ listeners }: { listeners: Record<string, { enabled?: boolean }> }) =>
  Object.keys(listeners).filter((name) => listeners[name]?.enabled === false)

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
    assert.deepStrictEqual(both.listeners, { tcp: { address: "::", port: 1884 } })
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
        address: "::",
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
    assert.deepStrictEqual(notes, [
      "#   m.conf:10: protocol websockets  (Mosquitto accepts any path; add those of your clients to listeners.ws.path)",
      "#   m.conf:15: listener 8080  (protocol http_api is not supported)"
    ])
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
    assert.deepStrictEqual(tree.session, {
      max_inflight: 65_535,
      persistent_expiry: "1440h",
      max_expiry: "1440h",
      max_sessions: 100_000_000
    })
    assert.deepStrictEqual(tree.queue, {
      capacity: 500,
      store_qos0: true,
      max_bytes: 1_000_000,
      when_full: "drop_newest"
    })
    assert.deepInclude(tree.connection, {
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
      "#   m.conf:6: what_is_this ********  (all listeners are disabled: Mosquitto 2 has no such option; correct it or remove it)",
      "#   m.conf:1: listener 1883  (listeners.tcp is disabled: it would lack the protection of plugin in m.conf:4)",
      "#   m.conf:2: topic a  (there is no connection before this line)",
      "#   m.conf:4: plugin /x.so  (emqttd cannot load plugins of Mosquitto. See authentication.links.)",
      "#   m.conf:5: pid_file /p  (emqttd needs no file: the service manager knows the process)"
    ])
  })

  it("retain_expiry_interval says when Mosquitto tidies up, and gives retained messages no expiry", () => {
    assert.isUndefined(mosquitto("retain_expiry_interval 90").tree.retain)
  })

  it("users do not get around their only listener over HTTP, even if it has the port of HTTP", () => {
    const httpOf = (port: number) => mosquitto(`listener ${port}`, "protocol websockets", "password_file /p").tree.http
    assert.deepStrictEqual([httpOf(9001), httpOf(18_083)], [{ users_of: "" }, { users_of: "", enabled: false }])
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
    [["clientid_prefixes a", "allow_anonymous false", "password_file /p"], ["tcp", "tcp-2"]],
    [["use_identity_as_username true"], ["tcp-2"]],
    [["bind_interface lo"], ["tcp-2"]],
    [["mount_point m/", "acl_file /a"], ["tcp-2"]],
    [["enable_proxy_protocol 2", "require_certificate true"], ["tcp-2"]],
    [["enable_proxy_protocol 2", "proxy_protocol_v2_require_tls true"], ["tcp-2"]],
    [["plugin_load own /own.so", "plugin_use own"], ["tcp-2"]],
    [["use_username_as_clientid true", "acl_file /a"], ["tcp-2"]],
    [["use_username_as_clientid true", "plugin /mosquitto_persist_sqlite.so"], []]
  ])("closes the listeners that would lose the protection of %j", (lines, closed) => {
    assert.deepStrictEqual(closedOf(mosquitto("listener 1883", open, "listener 1884", open, ...lines).tree), closed)
  })

  it("port 0 is a Unix socket, which has an absolute path here", () => {
    const absolute = mosquitto("listener 0 /run/mqtt.sock", "allow_anonymous true")
    assert.deepStrictEqual(absolute.tree.listeners, { tcp: { address: "unix:/run/mqtt.sock" } })
    const { notes, tree } = mosquitto("listener 0 mqtt.sock", "allow_anonymous true")
    assert.deepStrictEqual(tree.listeners, { tcp: { enabled: false } })
    assert.match(
      notes[0] ?? "",
      /m\.conf:1: listener 0 mqtt\.sock {2}\(listeners.tcp is disabled: .*expected an IP address .* got "unix:mqtt\.sock"\)/
    )
  })

  it("the options and the plugins of Mosquitto 2.1", () => {
    const { notes, tree } = mosquitto(
      ...["listener 1883", "enable_proxy_protocol 2", "maximum_qos 1"],
      ...["global_plugin /usr/lib/mosquitto_password_file.so", "plugin_opt_password_file /p"],
      ...["plugin /usr/lib/mosquitto_acl_file.so", "plugin_opt_acl_file /a"]
    )
    assert.deepStrictEqual(notes, [])
    assert.deepStrictEqual(tree.listeners, { tcp: { address: "::", port: 1883, proxy_protocol: true } })
    assert.strictEqual(tree.connection.maximum_qos, 1)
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
    assert.deepStrictEqual(tree.listeners.tcp, { address: "::", port: 1883, enabled: false })
    assert.match(notes[0] ?? "", /m\.conf:2: mount_point a\/#\/ {2}\(listeners.tcp is disabled: .*expected a topic/)
    assert.match(notes[1] ?? "", /m\.conf:4: max_keepalive 99999 {2}\(the import takes 65535/)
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
    assert.deepStrictEqual(closedOf(tree), ["tcp-2", "tcp-3"])
    assert.strictEqual(tree.access.anonymous, "nowhere")
    assert.lengthOf(notes, 2)
  })
})

describe("options of Mosquitto keep their effect or are named", () => {
  it("absent options have the defaults of Mosquitto", () => {
    const { defaults, notes, tree } = mosquitto("listener 1883", open)
    assert.deepStrictEqual(tree.session, { max_inflight: 20, persistent_expiry: "never" })
    assert.deepStrictEqual(tree.queue, { store_qos0: false, when_full: "drop_newest" })
    assert.deepInclude(tree.connection, {
      outgoing_topic_alias_maximum: 10,
      max_client_id_length: 65_535,
      refuse_control_characters: true
    })
    assert.isUndefined(tree.connection.topic_alias_maximum)
    assert.strictEqual(tree.sys.interval, "10s")
    assert.deepStrictEqual(notes, [])
    assert.match(defaults.join("\n"), /without max_packet_size .*\n.*without persistence /)
  })

  it("a remark after a truth value or a number is not a part of it", () => {
    const tls = [
      "listener 8883 # outside",
      "certfile /c",
      "keyfile /k",
      "cafile /a",
      "require_certificate true # always"
    ]
    const { notes, tree } = mosquitto(...tls, "allow_anonymous true # all", "max_queued_messages 0x10 # few")
    assert.deepInclude(tree.listeners.tls, { address: "::", client_certificate: "required" })
    assert.deepStrictEqual([tree.access.anonymous, tree.queue.capacity, notes], ["anywhere", 16, []])
  })

  it("capath gives the CAs and intermediates, unless there is a cafile", () => {
    const tls = [open, "listener 8883", "certfile /c", "keyfile /k", "capath /d"]
    assert.deepInclude(mosquitto(...tls).tree.listeners.tls, { ca: "/d" })
    const { notes, tree } = mosquitto(...tls, "cafile /a")
    assert.deepInclude(tree.listeners.tls, { ca: "/a" })
    assert.include(notes.join(), "only cafile counts")
  })

  it("an invalid truth value is named and opens nothing", () => {
    const tls = ["listener 8883", "certfile /c", "keyfile /k", "cafile /a", "require_certificate yes"]
    const { notes, tree } = mosquitto(...tls, "allow_anonymous True")
    assert.deepInclude(tree.listeners.tls, { client_certificate: "required", enabled: false })
    assert.lengthOf(notes.filter((note) => note.includes("expected true or false")), 2)
  })

  it.each([
    ["persistent_client_expiration 90s", "session", "persistent_expiry", "90s", 0],
    ["persistent_client_expiration 11y", "session", "persistent_expiry", "never", 1],
    ["max_inflight_messages -1", "session", "max_inflight", 65_535, 0],
    ["max_queued_messages 2000000000", "queue", "capacity", 10_000_000, 1],
    ["max_queued_bytes 100", "queue", "max_bytes", 65_536, 1],
    ["max_packet_size 20", "connection", "max_packet_size", 128, 1],
    ["message_size_limit 268435455", "connection", "max_packet_size", 268_435_460, 1],
    ["max_keepalive 60", "connection", "max_keep_alive", 60, 1],
    ["sys_interval 0", "sys", "interval", "0s", 0]
  ])("%s", (line, table, key, value, noteCount) => {
    const { notes, tree } = mosquitto(line)
    assert.strictEqual(tree[table][key], value)
    assert.lengthOf(notes, noteCount)
  })

  it.each([
    ["allow_duplicate_messages", "false", "true"],
    ["allow_zero_length_clientid", "true", "false"],
    ["upgrade_outgoing_qos", "0", "1"],
    ["max_inflight_bytes", "0", "1000"],
    ["accept_protocol_versions", "3, 4,5", "5"],
    ["use_username_as_clientid", "false", "true"],
    ["use_identity_as_username", "false", "true"],
    ["log_type", "error", "subscribe"]
  ])("%s is the same with %s, and is named with %s", (option, kept, changed) => {
    assert.deepStrictEqual(mosquitto("listener 1883", open, `${option} ${kept}`).notes, [])
    assert.include(mosquitto("listener 1883", open, `${option} ${changed}`).notes.join(), `${option} ${changed}  (`)
  })

  it("the limits of one listener do not become those of another", () => {
    const { tree } = mosquitto("listener 1883", "max_qos 0", "max_topic_alias 3", "listener 1884", open)
    assert.deepStrictEqual(tree.zones, { tcp: { connection: { maximum_qos: 0, topic_alias_maximum: 3 } } })
    assert.deepStrictEqual([tree.listeners.tcp.zone, tree.listeners["tcp-2"].zone], ["tcp", undefined])
    assert.isUndefined(tree.connection.maximum_qos)
  })

  it("a listener has the same families of addresses", () => {
    const listenerWith = (line: string) => mosquitto("listener 1883", open, line).tree.listeners.tcp
    assert.deepStrictEqual(listenerWith("socket_domain ipv4"), { port: 1883 })
    assert.deepStrictEqual(listenerWith("socket_domain ipv6"), { address: "::", deny: ["0.0.0.0/0"], port: 1883 })
    assert.deepStrictEqual(closedOf(mosquitto("listener 1883 0.0.0.0", "listener 1883 ::", open).tree), ["tcp-2"])
    const { notes, tree } = mosquittoOn({ hasIpv6: false }, ["listener 1883", open])
    assert.deepStrictEqual(tree.listeners.tcp, { port: 1883 })
    assert.include(notes.join(), "no IPv6")
  })

  it("options before the first listener are named", () => {
    assert.match(mosquitto("mount_point m/", "listener 1884", open).notes.join(), /mount_point m\/ {2}\(no listener/)
  })

  it("a listener without rules is told that it has those of another now", () => {
    const lines = [
      "per_listener_settings true",
      "listener 1883",
      open,
      "listener 1884",
      "password_file /p",
      "acl_file /a"
    ]
    assert.match(mosquitto(...lines).notes.join(), /listener 1883 {2}\(the access rules of \/a now apply/)
  })

  it("notes show no secrets", () => {
    const { toml } = mosquitto(
      ...["remote_password hush1", "plugin /go-auth.so", "auth_opt_pg_password hush2", "tls_engine_kpass_sha1 hush3"],
      ...["connection c", "address ann:hush4@broker.invalid", "topic a", "remote_pasword hush5", "password=hush6"],
      ...["local_password hush7", "remote_password hush8"]
    )
    assert.notInclude(toml, "hush")
  })
})

describe("the plugin dynamic security", () => {
  const withFile = (text: string, ...more: ReadonlyArray<string>) =>
    mosquittoOn({ dynamicSecurity: new Map([["/d.json", atOnce(parseDynamicSecurity("/d.json", text))]]) }, [
      ...["listener 1883", ...more, "plugin /usr/lib/mosquitto_dynamic_security.so", "plugin_opt_config_file /d.json"]
    ])

  it("is asked before the files of users and rules", () => {
    const { notes, tree } = withFile("{}", "password_file /p", "acl_file /a", open)
    assert.deepStrictEqual(closedOf(tree), [])
    assert.deepStrictEqual(tree.authentication.links, ["dynamic_security", "password_file", "anonymous"])
    assert.deepStrictEqual(tree.auth_dynamic_security, { path: "/d.json" })
    assert.deepStrictEqual(tree.authorization.sources, [
      { type: "dynamic_security", path: "/d.json" },
      { type: "mosquitto", path: "/a" }
    ])
    assert.match(notes.join(), /acl_file \/a {2}\(it does not add.*mosquitto_ctrl.*every client may unsubscribe/)
  })

  it("closes its listeners if its file is damaged", () => {
    const { notes, tree } = withFile(`{\n"clients": [,]}`, open)
    assert.deepStrictEqual(closedOf(tree), ["tcp"])
    assert.include(notes.join(), "/d.json:2: this is not JSON")
  })
})
