// The config files in etc/ say what the broker does.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { Toml } from "effect/encoding"
import * as fs from "node:fs"
import * as path from "node:path"
import { catalog, decodeSettings, defaultSettings } from "../../src/app/settings/catalog.ts"
import { commonTasks } from "../../src/config/settingsByTask.ts"
import { formatError } from "../../src/config/decodeSettings.ts"
import { parseSettings } from "../../src/config/parseSettings.ts"
import { messageRuleDefaults } from "../../src/features/messageRules/settings/messageRules.ts"
import { quotas } from "../../src/config/sections/quotas.ts"
import { defaultsOf } from "../../src/config/table.ts"
import { streamDefaults } from "../../src/config/sections/streams.ts"
import { channelDefaults } from "../../src/features/alerts/settings/channels.ts"
import { issuerDefaults } from "../../src/config/sections/authenticators/jwt.ts"
import { watchDefaults } from "../../src/features/devices/settings/watches.ts"
import { kafkaSourceDefaults } from "../../src/features/kafka/settings/kafkaSources.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "../../src/features/bridges/settings/bridges.ts"
import { renderJson, renderToml, settingsTree } from "../../src/config/renderSettings.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { valueAt } from "../../src/config/SettingsSource.ts"
import { leavesOf } from "../../src/config/stored/keys.ts"
import { sinkDefaults } from "../support/sinkDefaults.ts"

const root = path.resolve(import.meta.dirname, "../..")
const read = (file: string): string => fs.readFileSync(path.join(root, file), "utf8")
const manual = read("etc/all-settings.toml")
const isSetting = /^#([a-z][a-z0-9_]* = )/
/** There is no bridge by default, so the headers of their tables are comments too. */
const isTableHeader =
  /^#(\[{1,2}(?:bridges\.cloud|quotas\.|shared\.|rewrite\.|retain\.|auto_subscribe\.|streams\.|message_rules\.|sinks\.|kafka_sources\.|channels\.|watches\.|payloads\.|jwt_issuers\.|plugin_settings\.))/
const uncommented = manual.split("\n").map((line) => line.replace(isSetting, "$1").replace(isTableHeader, "$1"))
  .join("\n").replace(/^addresses = \[\]/m, 'addresses = ["mqtt://broker.invalid"]').replace(
    /^(filter|name|to) = ""/gm,
    '$1 = "a"'
  ).replace(/(?<=\[channels\.phone\].*?\nurl = )""/s, '"https://hook.invalid"')
  .replace(/(?<=\[watches\.meters\].*?\n)devices = \[\](.*?offline_for = )"never"/s, 'devices = ["a"]$1"1m"')
  .replace(/(?<=\[payloads\.rooms\].*?\ntopics = )\[\]/s, '["a"]')

/** The settings of the manual if all its lines are active. */
const complete: Settings = {
  ...defaultSettings,
  bridges: [{
    ...bridgeDefaults,
    name: "cloud",
    addresses: ["mqtt://broker.invalid"],
    topics: [{ ...bridgeTopicDefaults, filter: "a" }]
  }],
  quotas: { ...defaultSettings.quotas, users: [{ ...defaultsOf(quotas.fields.users.fields), name: "a" }] },
  shared: {
    ...defaultSettings.shared,
    groups: [{ name: "a", ackTimeoutMillis: Infinity, maxDeliveries: 0, deadLetterTopic: "" }]
  },
  retain: { ...defaultSettings.retain, expiryByTopic: [{ filter: "a", expiryMillis: Infinity }] },
  rewrite: { rules: [{ action: "all", filter: "a", pattern: "", to: "a" }] },
  auto_subscribe: {
    topics: [{ filter: "a", qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0, users: [], zones: [] }]
  },
  payloads: [{ name: "rooms", topics: ["a"], format: "json", proto: [], message: "", schema: "", invalid: "deliver" }],
  streams: [{ ...streamDefaults, name: "sensors" }],
  message_rules: [{ ...messageRuleDefaults, name: "temperatures", sql: "" }],
  sinks: [{ ...sinkDefaults, name: "database", type: "postgres" }],
  kafka_sources: [{ ...kafkaSourceDefaults, name: "commands" }],
  channels: [{ ...channelDefaults, name: "phone", url: "https://hook.invalid" }],
  watches: [{ ...watchDefaults, name: "meters", devices: ["a"], offlineMillis: 60_000 }],
  jwt_issuers: [{ ...issuerDefaults, name: "partner" }],
  plugin_settings: [{ name: "humidity", inProcess: false, values: {} }]
}

const settingsOf = (text: string): Settings => {
  const decoded = Result.flatMap(
    Result.mapError(parseSettings("x.toml", text), (error) => [error]),
    (source) => decodeSettings([source])
  )
  if (Result.isFailure(decoded)) throw new Error(decoded.failure.map(formatError).join("\n"))
  return decoded.success
}

const isTable = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !Array.isArray(value)

/** `under` with what `over` says. */
const overlaid = (under: unknown, over: unknown): unknown =>
  isTable(under) && isTable(over)
    ? { ...under, ...Object.fromEntries(Object.entries(over).map(([key, one]) => [key, overlaid(under[key], one)])) }
    : over

describe("etc/emqttd.toml", () => {
  const sample = read("etc/emqttd.toml")
  const lines = sample.split("\n")
  const settingLines = lines.filter((line) => /^#\w/.test(line))
  const withActive = (active: ReadonlyArray<string>) =>
    lines.map((line) => active.includes(line) ? line.slice(1) : line).join("\n")
  const keyOf = (line: string) => line.slice(1, line.indexOf(" "))

  it("changes nothing as it is", () => assert.deepStrictEqual(settingsOf(sample), defaultSettings))

  it("has the common settings, which are few, and fits a terminal", () => {
    const common = commonTasks(catalog.declarations).flatMap(({ settings }) => settings.map(({ key }) => key))
    assert.deepStrictEqual(settingLines.map(keyOf), common)
    assert.isAtMost(common.length, 70)
    assert.deepStrictEqual(lines.filter((line) => line.length > 100), [])
  })

  it("sets exactly the key of a line that is made active, and keeps the WebSocket listener", () => {
    for (const line of settingLines) {
      const { tree } = Result.getOrThrow(parseSettings("x.toml", withActive([line])))
      assert.sameMembers([...leavesOf(tree)].map(([key]) => key), [keyOf(line), "listeners.ws.type"])
    }
    assert.deepStrictEqual(settingsOf(withActive(["#listeners.tcp.port = 1883"])).listeners.length, 2)
  })

  it("is valid if all its lines are active, and takes a table at its end", () => {
    const { bridges, listeners } = settingsOf(`${withActive(settingLines)}\n[listeners.lab]\nport = 1884\n`)
    assert.sameMembers(listeners.map(({ type, port }) => `${type} ${port}`), [
      "tcp 1883",
      "ws 8083",
      "tls 8883",
      "tcp 1884"
    ])
    assert.strictEqual(bridges[0]?.topics[0]?.filter, "sensors/#")
  })
})

describe("etc/all-settings.toml", () => {
  it("changes nothing as it is", () => assert.deepStrictEqual(settingsOf(manual), defaultSettings))

  it("has the defaults in the schema's own notation if all its lines are active, each setting once", () => {
    const parsed = Toml.parse(uncommented)
    assert.isTrue(Result.isSuccess(parsed))
    const tree: unknown = JSON.parse(JSON.stringify(Result.getOrThrow(parsed)))
    // Listeners share their keys: each stands once, in the table of one that it concerns.
    const inAll = settingsTree(complete)
    assert.deepStrictEqual(overlaid(inAll, tree), inAll)
    assert.deepStrictEqual(settingsOf(uncommented), complete)
  })

  it("has every setting with an explanation", () => {
    const documented: Array<string> = []
    let table = ""
    const lines = manual.split("\n")
    for (const [index, line] of lines.entries()) {
      table = /^#?\[{1,2}([a-z_.]+)\]{1,2}$/.exec(line)?.[1]?.replace(/^listeners\.(?:tcp|ws)$/, "listeners.*")
        .replace("bridges.cloud", "bridges.*").replace("channels.phone", "channels.*")
        .replace("watches.meters", "watches.*").replace("jwt_issuers.partner", "jwt_issuers.*")
        .replace("message_rules.temperatures", "message_rules.*").replace("sinks.database", "sinks.*")
        .replace("kafka_sources.commands", "kafka_sources.*").replace("payloads.rooms", "payloads.*")
        .replace("plugin_settings.humidity", "plugin_settings.*").replace("streams.sensors", "streams.*") ?? table
      if (!isSetting.test(line)) continue
      documented.push(`${table}.${/^#([a-z0-9_]+)/.exec(line)?.[1]}`)
      assert.match(lines[index - 1] ?? "", /^# \S/, `line ${index + 1} has no explanation above it`)
    }
    assert.deepStrictEqual(
      [...new Set(documented)].toSorted(),
      // The keys of [http_listeners.*] are described in [http], and `topics` is a list of tables.
      [...catalog.knownKeys].filter(([table]) => table !== "http_listeners.*").flatMap(([table, keys]) =>
        keys.map((key) => `${table}.${key}`)
      ).filter((key) =>
        ![
          "bridges.*.topics",
          "retain.expiry_by_topic",
          "quotas.users",
          "shared.groups",
          "rewrite.rules",
          "auto_subscribe.topics"
        ].includes(key)
      )
        .toSorted()
    )
  })

  it("fits a terminal", () => {
    for (const [index, line] of manual.split("\n").entries()) assert.isAtMost(line.length, 100, `line ${index + 1}`)
  })
})

describe("docs/reference/differences.md", () => {
  it("has the current defaults in its last column", () => {
    const rows = read("docs/reference/differences.md").matchAll(/^\| .*\(`(\w+)\.(\w+)`\) .*\| +(\S+) +\|$/gm)
    const stated = [...rows].map(([, table = "", key = "", value]) => [`${table}.${key}`, value])
    const tree = settingsTree(defaultSettings)
    const inForce = stated.map(([path = ""]) => [path, String(valueAt(tree, path.split(".")))])
    assert.isAtLeast(stated.length, 12)
    assert.deepStrictEqual(stated, inForce)
  })
})

describe("etc/paho.toml", () => {
  it("has the settings that the test suite needs", () => {
    const { access, connection, listeners, session } = settingsOf(read("etc/paho.toml"))
    assert.deepStrictEqual(access.refusedSubscriptions, ["test/nosubscribe"]) // test_subscribe_failure
    assert.notStrictEqual(access.anonymous, "nowhere")
    assert.strictEqual(connection.maxKeepAliveSeconds, 60) // test_server_keep_alive
    assert.isAtLeast(connection.receiveMaximum, 2) // test_flow_control2
    assert.isAtLeast(connection.topicAliasMaximum, 2) // test_client_topic_alias
    assert.isAtLeast(connection.outgoingTopicAliasMaximum, 1) // test_server_topic_alias
    assert.isTrue(connection.retainAvailable && connection.wildcardAvailable && connection.sharedAvailable)
    assert.strictEqual(connection.maximumQoS, 2)
    assert.isAtLeast(session.maxExpiryMillis, 999_999_999_000) // test_publication_expiry
    assert.deepStrictEqual(listeners.map(({ port }) => port), [1883])
  })
})

describe("renderSettings", () => {
  const changed: Settings = {
    ...defaultSettings,
    node: { ...defaultSettings.node, dataDir: `C:\\a "b"`, memoryHighWatermark: 0.25 },
    listeners: [
      { ...defaultSettings.listeners[0]!, port: 1 },
      { ...defaultSettings.listeners[0]!, name: "second-one", address: "::", port: 2, enabled: false }
    ],
    access: { anonymous: "nowhere", refusedSubscriptions: ["a,b", "+/é"] },
    authorization: {
      ...defaultSettings.authorization,
      sources: [{ type: "toml", path: `a "b",c` }, { type: "default", path: "" }, { type: "mosquitto", path: "/x" }],
      noMatch: "deny",
      denyCovers: false
    },
    connection: {
      ...defaultSettings.connection,
      responseInformation: "\u007f\n",
      maxPacketSize: 1_000_001,
      connectTimeoutMillis: 1_500,
      maximumQoS: 0
    },
    session: { ...defaultSettings.session, maxExpiryMillis: 3_600_000, persistentExpiryMillis: Infinity }
  }

  it("TOML gives the same settings again", () => {
    assert.deepStrictEqual(settingsOf(renderToml(defaultSettings)), defaultSettings)
    assert.deepStrictEqual(settingsOf(renderToml(changed)), changed)
  })

  it("JSON gives the same settings again, because it is YAML", () => {
    for (const settings of [defaultSettings, changed]) {
      const source = parseSettings("x.yaml", renderJson(settings))
      assert.deepStrictEqual(Result.getOrThrow(decodeSettings([Result.getOrThrow(source)])), settings)
    }
  })
})
