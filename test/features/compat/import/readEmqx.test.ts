// The files and variables of EMQX, imported as a whole.
import { assert, describe, expect, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { runInProcess } from "../../../cli/runInProcess.ts"
import { importFiles, ImportFolder } from "./converted.ts"

const open4 = "listener.tcp.a = 1883\nlistener.tcp.a.zone = external\nallow_anonymous = true\n"
const compose = (image: string, ...lines: ReadonlyArray<string>) =>
  ["services:\n  app:\n    environment: [EMQX_NODE__NAME=app@a]\n  mq:", `image: emqx/emqx:${image}`, ...lines].join(
    "\n    "
  )

describe("files of EMQX", () => {
  it.each([
    `node.cookie = x\nmqtt.strict_mode = true\nmqtt { shared_subscription_strategy = hash_clientid, server_keepalive = 300, max_packet_size = 1GB, max_awaiting_rel = 10 }
    authorization.deny_action = disconnect\nflapping_detect { enable = true, max_count = 7, window_time = 2m, ban_time = 9m }`,
    `${open4}mqtt.strict_mode = true\nbroker.shared_subscription_strategy = hash\nzone.external.server_keepalive = 300
    zone.external.max_packet_size = 1GB\nmqtt.max_packet_size = 1KB\nzone.external.max_awaiting_rel = 10\nacl_deny_action = disconnect
    zone.external.enable_flapping_detect = on\nflapping_detect_policy = 7, 2m, 9m`
  ])("equivalents are converted, and a value that is too large is capped (%#)", async (text) => {
    const { tree } = await importFiles({ "emqx.conf": text })
    assert.deepStrictEqual([tree.shared.strategy, tree.authorization.deny_action], ["hash_clientid", "disconnect"])
    assert.deepStrictEqual(tree.bans, { flapping_disconnects: 7, flapping_window: "2m", flapping_ban: "9m" })
    assert.deepInclude(tree.connection, {
      max_keep_alive: 300,
      max_packet_size: 268_435_460,
      receive_maximum: 10,
      refuse_control_characters: true
    })
    assert.deepStrictEqual(tree.listeners.tcp, { port: 1883 })
  })

  it("an empty file is refused", () => expect(importFiles({ "emqx.conf": "" })).rejects.toBeDefined())

  it("the acl.conf beside emqx.conf counts by default, but not after an empty list", async () => {
    const sourcesOf = async (text: string) =>
      (await importFiles({ "emqx.conf": text, "acl.conf": "{allow, all}." })).tree.authorization.sources
    assert.deepStrictEqual(await sourcesOf("node.cookie = x"), [{ type: "acl_config", path: "/acl.conf" }])
    assert.deepStrictEqual(await sourcesOf("authorization.sources = []"), [])
  })

  it("without an acl.conf, other machines may not subscribe to everything, as in EMQX", async () => {
    const folder = new ImportFolder()
    const config = `${folder.path}/emqttd.toml`
    await runInProcess(["import", folder.write("emqx.conf", "node.cookie = x"), "--output", config])
    const decide = async (address: string, filter: string) =>
      (await runInProcess(["acl", "test", "--config", config, "--address", address, "subscribe", filter])).code
    const codes = [await decide("10.0.0.7", "#"), await decide("10.0.0.7", "a/#"), await decide("127.0.0.1", "#")]
    await folder.remove()
    assert.deepStrictEqual(codes, [1, 0, 0])
  })

  const installed5 = { "etc/emqx.conf": `node { data_dir = "data" }`, "etc/acl.conf": `{allow, all, pubsub, ["a"]}.` }
  const installed4 = { "etc/emqx.conf": `${open4}acl_nomatch = allow\nplugins.loaded_file = data/loaded_plugins` }
  it.each([
    ["no data directory", installed5, "nowhere", "deny", /cluster\.hocon.*Copy it/],
    [
      "an empty cluster.hocon",
      { ...installed5, "etc/cluster.hocon": "" },
      "anywhere",
      "deny",
      /^(?:.*listeners\.\w+ is disabled.*\n)*$/
    ],
    [
      "no saved changes",
      { ...installed5, "data/configs/app.config": "" },
      "anywhere",
      "deny",
      /^(?:.*listeners\.\w+ is disabled.*\n)*$/
    ],
    [
      "an acl.conf that allows everything",
      { ...installed5, "etc/acl.conf": "{allow, all}.", "etc/cluster.hocon": "" },
      "anywhere",
      "allow",
      /^(?:.*listeners\.\w+ is disabled.*\n)*$/
    ],
    ["no acl.conf", { "emqx.conf": installed5["etc/emqx.conf"], "cluster.hocon": "" }, "anywhere", "deny", /acl\.conf/],
    ["no loaded_plugins", installed4, "nowhere", "deny", /loaded_plugins.*Copy it/],
    [
      "an empty loaded_plugins",
      { ...installed4, "etc/loaded_plugins": "" },
      "anywhere",
      "allow",
      /^(?:.*listeners\.\w+ is disabled.*\n)*$/
    ]
  ])("an installation with %s", async (_, files, anonymous, noMatch, summary) => {
    const { closed, tree } = await importFiles(files)
    assert.deepStrictEqual([tree.access.anonymous, tree.authorization.no_match], [anonymous, noMatch])
    assert.match(closed, summary)
  })

  it.each([[true, "nowhere"], [false, "anywhere"]])("a plugin of EMQX 4 with %s", async (state, anonymous) => {
    const plugins = `{emqx_retainer, true}.\n{emqx_auth_http, ${state}}.`
    const { tree } = await importFiles({
      "etc/emqx.conf": "acl_nomatch = allow\ninclude a.conf",
      "etc/a.conf": open4,
      "data/loaded_plugins": plugins
    })
    assert.strictEqual(tree.access.anonymous, anonymous)
  })
})

describe("containers of EMQX", () => {
  it("the environment wins over env files and mounted files, and ports and paths are those of the host", async () => {
    const { tree } = await importFiles({
      "compose.yaml": compose(
        "5.8.6",
        "env_file: a.env",
        `ports: ["127.0.0.1:\${OUTER_PORT}:1883"]`,
        `volumes: ["./conf:/opt/emqx/etc:ro"]`,
        "environment:",
        "  EMQX_MQTT__MAX_INFLIGHT: ${NOT_SET:-3}",
        "  EMQX_LISTENERS__TCP__DEFAULT__MOUNTPOINT: u-$${username}/",
        "  EMQX_LISTENER__TCP__OLD: 1999"
      ),
      ".env": "OUTER_PORT=2883",
      "a.env": "EMQX_MQTT__MAX_INFLIGHT=2\nexport EMQX_MQTT__MAX_SUBSCRIPTIONS='2' # few",
      "conf/emqx.conf": "mqtt { max_inflight = 1, max_subscriptions = 1, retry_interval = 1s }",
      "conf/acl.conf": "{deny, all}."
    })
    assert.deepInclude(tree.session, { max_inflight: 3, max_subscriptions: 2, retry_interval: "1s" })
    assert.hasAllKeys(tree.listeners, ["tcp", "tls", "ws", "wss"])
    assert.deepStrictEqual(tree.listeners.tcp, { address: "127.0.0.1", port: 2883, mountpoint: "u-%u/" })
    assert.deepStrictEqual(tree.listeners.ws, { address: "127.0.0.1", port: 8083 })
    assert.deepStrictEqual(tree.authorization, {
      no_match: "allow",
      sources: [{ type: "acl_config", path: "/conf/acl.conf" }]
    })
    assert.isUndefined(tree.node)
  })

  it("variables come from the shell, then from .env, and $PWD is the folder of the file", async () => {
    process.env["IMPORT_TEST_PORT"] = "2883"
    onTestFinished(() => void delete process.env["IMPORT_TEST_PORT"])
    const { closed, notes, tree } = await importFiles({
      "compose.yaml": compose(
        "5.8.6",
        "env_file: ${PWD}/a.env",
        `ports: ["$IMPORT_TEST_PORT:1883"]`,
        `volumes: ["$CONF:/opt/emqx/etc"]`,
        `environment: [EMQX_MQTT__MAX_INFLIGHT, "EMQX_MQTT__RETRY_INTERVAL=\${NO_A:-\${NO_B:-\${NO_C:-7}}}s"]`
      ),
      ".env": "IMPORT_TEST_PORT=1\nBASE=$PWD\nCONF=${BASE}/conf\nEMQX_MQTT__MAX_INFLIGHT=3",
      "a.env": "FEW=4\nEMQX_MQTT__MAX_SUBSCRIPTIONS=$FEW\nEMQX_LISTENERS__TCP__DEFAULT__MOUNTPOINT='a$FEW/'",
      "conf/emqx.conf": "mqtt.max_inflight = 1",
      "conf/acl.conf": "{deny, all}."
    })
    assert.notMatch(closed, /no client|every topic|all listeners/)
    assert.deepInclude(tree.session, { max_inflight: 3, max_subscriptions: 4, retry_interval: "7s" })
    assert.deepStrictEqual(tree.listeners.tcp, { port: 2883, mountpoint: "a$FEW/" })
    assert.deepStrictEqual(tree.authorization.sources, [{ type: "acl_config", path: "/conf/acl.conf" }])
    assert.match(notes.join(), /\$IMPORT_TEST_PORT .*from this shell/)
  })

  it.each([
    [`volumes: ["$NO_SUCH_MOUNT"]`, /NO_SUCH_MOUNT.*no client can connect/],
    [`volumes: ["saved:/opt/emqx/data"]`, /compose.yaml:6: saved.*no client can connect/],
    ["env_file: lost.env", /env_file.*all listeners are disabled/],
    ["entrypoint: /own.sh", /entrypoint.*every topic is denied/],
    ["environment: [EMQX_ALLOW_ANONYMOUS]", /allow_anonymous.*no client can connect/],
    ["environment: [EMQX_LOADED_PLUGINS=emqx_auth_mnesia]", /emqx_auth_mnesia.*no client can connect/]
  ])("the summary begins with what %s hides", async (line, expected) => {
    assert.match((await importFiles({ "compose.yaml": compose("4.4.19", line) })).closed, expected)
  })
})
