// The settings of bridges: where they may come from, and what is refused before anything connects.
import { assert, describe, it } from "@effect/vitest"
import { Redacted, Result } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { decodeSettings, defaultSettings } from "../../../../src/app/settings/catalog.ts"
import { formatError } from "../../../../src/config/decodeSettings.ts"
import { type Environment, environmentSource } from "../../../../src/config/environment.ts"
import { parseSettings } from "../../../../src/config/parseSettings.ts"
import { formatDuration, formatSize } from "../../../../src/base/std/Quantity.ts"
import { bridgeWarnings } from "../../../../src/features/bridges/settings/bridgeWarnings.ts"
import { remoteLimits } from "../../../../src/features/bridges/settings/remoteLimits.ts"
import { renderJson, renderToml } from "../../../../src/config/renderSettings.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../../src/features/bridges/settings/bridges.ts"
import type { Settings } from "../../../../src/config/Settings.ts"

const decode = (
  text: string,
  environment: Environment = {},
  file = "emqttd.toml"
): Settings | ReadonlyArray<string> => {
  const source = parseSettings(file, text)
  if (Result.isFailure(source)) return [formatError(source.failure)]
  const decoded = decodeSettings([source.success, environmentSource(environment)])
  return Result.isFailure(decoded) ? decoded.failure.map(formatError) : decoded.success
}

const bridgesOf = (...given: Parameters<typeof decode>) => {
  const settings = decode(...given)
  if ("bridges" in settings) return settings.bridges
  throw new Error(settings.join("\n"))
}

/** The errors without file and line. */
const errorsOf = (...lines: ReadonlyArray<string>): ReadonlyArray<string> => {
  const settings = decode(lines.join("\n"))
  return "bridges" in settings ? [] : settings.map((error) => error.replace(/^emqttd\.toml:\d+: /, ""))
}

/** A valid bridge with further lines, and the keys of its only topic. */
const bridge = (lines: ReadonlyArray<string>, topic: string = `filter = "a/#"`, name = "b") => [
  `[bridges.${name}]`,
  ...(lines.some((line) => line.startsWith("addresses")) ? [] : [`addresses = ["mqtts://broker.invalid"]`]),
  ...lines,
  `[[bridges.${name}.topics]]`,
  ...topic.split("; ")
]

const cloud = `
[bridges.cloud]
addresses = ["mqtts://broker.invalid"]
username = "plant-1"
password = "geheim"

[[bridges.cloud.topics]]
filter = "sensors/#"
remote_prefix = "plant-1/"

[[bridges.cloud.topics]]
filter = "commands/#"
direction = "in"
`

describe("a bridge", () => {
  it("needs an address and topics, and has defaults for the rest", () => {
    assert.deepStrictEqual(bridgesOf(cloud), [{
      ...bridgeDefaults,
      name: "cloud",
      addresses: ["mqtts://broker.invalid"],
      username: "plant-1",
      password: Redacted.make("geheim"),
      topics: [
        { ...bridgeTopicDefaults, filter: "sensors/#", remotePrefix: "plant-1/" },
        { ...bridgeTopicDefaults, filter: "commands/#", direction: "in" }
      ]
    }])
  })

  it("is the same in YAML", () => {
    const yaml = `
bridges:
  cloud:
    addresses: [mqtts://broker.invalid]
    username: plant-1
    password: geheim
    topics:
    - filter: sensors/#
      remote_prefix: plant-1/
    - { filter: commands/#, direction: in }
`
    assert.deepStrictEqual(bridgesOf(yaml, {}, "emqttd.yaml"), bridgesOf(cloud))
  })

  it("can be set by the environment, with topics as JSON", () => {
    const environment = {
      EMQTTD_BRIDGES__CLOUD__ADDRESSES: "mqtt://one.invalid, mqtt://two.invalid",
      EMQTTD_BRIDGES__CLOUD__TOPICS: `[{"filter": "x/#", "qos": 0}]`
    }
    for (const text of ["", cloud]) {
      const [{ addresses, topics } = bridgeNone] = bridgesOf(text, environment)
      assert.deepStrictEqual(addresses, ["mqtt://one.invalid", "mqtt://two.invalid"])
      assert.deepStrictEqual(topics, [{ ...bridgeTopicDefaults, filter: "x/#", qos: 0 }])
    }
    const broken = (topics: string) => decode(cloud, { EMQTTD_BRIDGES__CLOUD__TOPICS: topics })
    assert.deepStrictEqual(broken("x/#"), [
      `EMQTTD_BRIDGES__CLOUD__TOPICS: bridges.cloud.topics: expected a list of tables, as in [[bridges.NAME.topics]] or [{"filter": "sensors/#"}], got "x/#"`
    ])
    assert.deepStrictEqual(broken(`[{"fliter": "x/#"}]`), [
      "EMQTTD_BRIDGES__CLOUD__TOPICS: bridges.cloud.topics.0.fliter: unknown key; did you mean bridges.cloud.topics.0.filter?"
    ])
  })

  it("is shown without its password, and the dump gives the same bridge", () => {
    const settings = decode(cloud)
    if (!("bridges" in settings)) throw new Error(settings.join("\n"))
    const [toml, json] = [renderToml(settings), renderJson(settings)]
    assert.notInclude(toml + json, "geheim")
    assert.include(toml, `\n[[bridges.cloud.topics]]\nfilter = "sensors/#"\n`)
    assert.deepStrictEqual(bridgesOf(toml.replace("********", "geheim")), settings.bridges)
    assert.deepStrictEqual(bridgesOf(json.replace("********", "geheim"), {}, "emqttd.yaml"), settings.bridges)
  })
})

const bridgeNone = { addresses: [], topics: [] }

describe("errors are named with their line", () => {
  it("in the keys of a bridge and of its topics", () => {
    const text = `[bridges.cloud]
adresses = ["mqtts://broker.invalid"]
qos = 1
[[bridges.cloud.topics]]
fliter = "a/#"
[[bridges.cloud.topics]]
filter = "b/#"
qos = 5
[node]
local_prefix = "x"
`
    assert.deepStrictEqual(decode(text), [
      "emqttd.toml:2: bridges.cloud.adresses: unknown key; did you mean bridges.cloud.addresses?",
      "emqttd.toml:3: bridges.cloud.qos: unknown key; did you mean bridges.cloud.topics.qos?",
      "emqttd.toml:5: bridges.cloud.topics.0.fliter: unknown key; did you mean bridges.cloud.topics.0.filter?",
      "emqttd.toml:8: bridges.cloud.topics.1.qos: expected 0, 1 or 2, got 5",
      "emqttd.toml:10: node.local_prefix: unknown key; did you mean bridges.NAME.topics.local_prefix?"
    ])
  })

  it("in the form of topics", () => {
    const list = `expected a list of tables, as in [[bridges.NAME.topics]] or [{"filter": "sensors/#"}], got`
    const head = `[bridges.b]\naddresses = ["mqtt://broker.invalid"]\n`
    assert.deepStrictEqual(decode(`${head}[bridges.b.topics]\nfilter = "a"`), [
      `emqttd.toml:3: bridges.b.topics: ${list} a table`
    ])
    assert.deepStrictEqual(decode(`${head}topics = ["a/#", "b"]`), [
      `emqttd.toml:3: bridges.b.topics.0: expected a table, got "a/#"`,
      `emqttd.toml:3: bridges.b.topics.1: expected a table, got "b"`
    ])
  })

  it("in names", () => {
    for (const name of ['"a.b"', '""', "a".repeat(65), '"é"']) {
      assert.match(errorsOf(...bridge([], undefined, name))[0] ?? "", /: a bridge's name has 1 to 64 letters/)
    }
    assert.deepStrictEqual(errorsOf(...bridge([], undefined, `Aa_-9${"a".repeat(59)}`)), [])
    assert.match(
      errorsOf(...bridge([], `filter = "x"`, "Cloud"), ...bridge([], `filter = "y"`, "cloud")).join(),
      /^bridges\.cloud: differs from bridges\.Cloud only in capital letters/
    )
  })
})

describe("refused before anything connects", () => {
  const nothing = `missing: a filter such as "sensors/#"`
  it.each<readonly [error: string, lines: ReadonlyArray<string>, topic?: string]>([
    [`bridges.b.addresses: missing: the address of the remote broker, as in ["mqtts://broker.example"]`, [
      "addresses = []"
    ]],
    [
      `bridges.b.addresses: "broker.invalid:1883": expected mqtt://, mqtts://, ws:// or wss://, a host and, if needed, a port`,
      [`addresses = ["broker.invalid:1883"]`]
    ],
    [`bridges.b.retry_min: is longer than retry_max`, [`retry_min = "2m"`]],
    ["bridges.b.key: missing: certificate needs it", [`certificate = "/c"`]],
    ["bridges.b.certificate: missing: key needs it", [`key = "/k"`]],
    [
      "bridges.b.addresses: ca needs TLS: write mqtts:// or wss://",
      [`addresses = ["mqtt://broker.invalid"]`, `ca = "/c"`]
    ],
    [
      "bridges.b.username: missing: MQTT 3.1.1 has no password without a user name",
      [`protocol = "3.1.1"`, `password = "x"`]
    ],
    [
      "bridges.b.password_command: password is set too: remove one of them",
      [`password = "x"`, `password_command = ["/bin/token"]`]
    ],
    [`bridges.b.remote_status_topic: "a/+" has a wildcard`, [`remote_status_topic = "a/+"`]],
    [
      "bridges.b.local_status_topic: expected a topic without + and #, and not under $SYS",
      [`local_status_topic = "$SYS/a"`]
    ],
    [`bridges.b.topics.0.filter: ${nothing}`, [], "qos = 1"],
    [
      `bridges.b.topics.0.filter: ${nothing}, or both prefixes to give one topic another name`,
      [],
      `filter = ""; local_prefix = "a"`
    ],
    [`bridges.b.topics.0.filter: "a#" is not a valid topic filter`, [], `filter = "a#"`],
    [
      `bridges.b.topics.0.remote_prefix: "plant-1#" is not a valid topic filter; a prefix usually ends with "/"`,
      [],
      `filter = "#"; remote_prefix = "plant-1"`
    ],
    [
      "bridges.b.topics.0.local_prefix: a prefix cannot contain + or #",
      [],
      `filter = "a"; local_prefix = "+/"`
    ],
    [
      "bridges.b.topics.0.filter: a bridge has subscriptions of its own: write the filter without $share, $queue or $local",
      [],
      `filter = "$share/g/a"`
    ],
    [
      "bridges.b.topics.0.max_age: only counts for messages to the remote broker; session_expiry limits the others",
      [],
      `filter = "a"; direction = "in"; max_age = "1h"`
    ],
    [
      `bridges.b.topics.0.local_prefix: only the broker publishes under $SYS: choose another prefix, such as "peer/"`,
      [],
      `filter = "$SYS/#"; direction = "in"`
    ]
  ])("%s", (error, lines, topic) => assert.deepStrictEqual(errorsOf(...bridge(lines, topic)), [error]))

  it("no topics at all", () => {
    assert.deepStrictEqual(errorsOf("[bridges.b]", `addresses = ["mqtt://broker.invalid"]`), [
      "bridges.b.topics: missing: a bridge needs a table [[bridges.b.topics]]"
    ])
  })

  it("but not what looks similar and works", () => {
    for (
      const topic of [
        `filter = ""; local_prefix = "a/b"; remote_prefix = "c/d"`,
        `filter = "$SYS/#"; remote_prefix = "plant-1/"`,
        `filter = "$SYS/#"; direction = "in"; local_prefix = "peer/"`,
        `filter = "1/#"; remote_prefix = "plant-"`
      ]
    ) assert.deepStrictEqual(errorsOf(...bridge([], topic)), [], topic)
  })
})

describe("messages that would go round", () => {
  const both = `filter = "#"; direction = "both"`
  const loop = /^bridges\.b\.topics\.0\.direction: .* again, in a loop\. Write protocol = "auto"/

  it("one bridge is safe with MQTT 5, and with 3.1.1 where the remote broker may know bridges", () => {
    assert.deepStrictEqual(errorsOf(...bridge([], both)), [])
    assert.deepStrictEqual(errorsOf(...bridge([`protocol = "3.1.1"`], both)), [])
    assert.deepStrictEqual(errorsOf(...bridge([`peer = "hivemq-cloud"`], both)), [])
  })

  it("3.1.1 towards a cloud service, or on several connections, is refused", () => {
    const [error = ""] = errorsOf(...bridge([`peer = "hivemq-cloud"`, `protocol = "3.1.1"`], both))
    assert.match(error, loop)
    assert.include(error, `remote_prefix = "b/out/" and remote_prefix = "b/in/"`)
    assert.match(errorsOf(...bridge([`connections = 2`, `protocol = "3.1.1"`], both)).join(), loop)
  })

  it("what the message advises is accepted", () => {
    const lines = bridge([`peer = "hivemq-cloud"`, `protocol = "3.1.1"`], `filter = "#"; remote_prefix = "b/out/"`)
    const other = ["[[bridges.b.topics]]", `filter = "#"`, `direction = "in"`, `remote_prefix = "b/in/"`]
    assert.deepStrictEqual(errorsOf(...lines, ...other), [])
  })

  const pair = (incoming: string, outgoing: string, ...lines: ReadonlyArray<string>) =>
    errorsOf(
      ...bridge([], `${incoming}; direction = "in"`, "one"),
      ...bridge([`addresses = ["mqtts://broker.invalid:8883"]`, `protocol = "3.1.1"`, ...lines], outgoing, "two")
    )

  it("two bridges to one remote broker are refused with 3.1.1 if one sends back what the other brings", () => {
    const error =
      /^bridges\.one\.topics\.0\.filter: bridges\.two would send these messages back to the same remote broker, in a/
    assert.match(pair(`filter = "a/#"`, `filter = "#"`).join(), error)
    assert.match(pair(`filter = "#"; local_prefix = "x/"`, `filter = "#"`).join(), error)
    assert.match(pair(`filter = "a/#"; local_prefix = "x/"`, `filter = "a/#"; local_prefix = "x/"`).join(), error)
  })

  it("and accepted if the messages end somewhere", () => {
    assert.deepStrictEqual(pair(`filter = "a/#"`, `filter = "b/#"`), [])
    assert.deepStrictEqual(pair(`filter = "#"; local_prefix = "x/"`, `filter = "b/#"`), [])
    assert.deepStrictEqual(pair(`filter = "a/#"`, `filter = "#"; remote_prefix = "x/"`), [])
    // Each message comes back once, under a topic that does not go out again.
    const once = `filter = "#"; local_prefix = "b/x/"; remote_prefix = "a/y/"`
    assert.deepStrictEqual(pair(`filter = "#"; local_prefix = "b/"; remote_prefix = "a/"`, once), [])
  })

  it("and accepted with MQTT 5, or if they have other remote brokers", () => {
    const both = (address: string, protocol: string) =>
      ["one", "two"].flatMap((name) =>
        bridge(
          [`addresses = ["mqtts://${name === "one" ? "broker.invalid" : address}"]`, `protocol = "${protocol}"`],
          `filter = "#"; direction = "both"`,
          name
        )
      )
    assert.deepStrictEqual(errorsOf(...both("broker.invalid", "auto")), [])
    assert.deepStrictEqual(errorsOf(...both("other.invalid", "3.1.1")), [])
    assert.lengthOf(errorsOf(...both("broker.invalid", "3.1.1")), 2)
  })

  it("are searched for among 1,000 topics, and a bridge cannot have more", () => {
    const topics = Array.from({ length: 1000 }, (_, i) => `[[bridges.b.topics]]\nfilter = "a/${i}/#"`)
    const lines = ["[bridges.b]", `addresses = ["mqtts://broker.invalid"]`, ...topics]
    assert.deepStrictEqual(errorsOf(...lines), [])
    assert.deepStrictEqual(errorsOf(...lines, "[[bridges.b.topics]]", 'filter = "c"'), [
      "bridges.b.topics: more than 1000 entries: use wildcards"
    ])
  })
})

describe("cloud services", () => {
  const aws = [`peer = "aws"`]
  const hub = [`peer = "azure-iot-hub"`, `password = "token"`]

  it("are recognised by their host names", () => {
    const presetOf = (host: string, ...lines: ReadonlyArray<string>) =>
      bridgesOf(bridge([`addresses = ["mqtts://${host}"]`, ...lines]).join("\n"))[0]?.peer
    assert.strictEqual(presetOf("ENDPOINT-ats.iot.REGION.amazonaws.com"), "aws")
    assert.strictEqual(presetOf("NAMESPACE.REGION.ts.eventgrid.azure.net"), "event-grid")
    assert.strictEqual(presetOf("CLUSTER.REGION.hivemq.cloud"), "hivemq-cloud")
    assert.strictEqual(presetOf("CLUSTER.REGION.hivemq.cloud", `peer = ""`), "")
    assert.strictEqual(presetOf("broker.invalid"), "")
  })

  it("get the ALPN protocol that they need on port 443", () => {
    const alpnOf = (...lines: ReadonlyArray<string>) => bridgesOf(bridge([...aws, ...lines]).join("\n"))[0]?.alpn
    const port443 = `addresses = ["mqtts://broker.invalid:443"]`
    assert.deepStrictEqual(alpnOf(), [])
    assert.deepStrictEqual(alpnOf(port443, `certificate = "/c"`, `key = "/k"`), ["x-amzn-mqtt-ca"])
    assert.deepStrictEqual(alpnOf(port443), ["mqtt"])
    assert.deepStrictEqual(alpnOf(port443, `alpn = ["x"]`), ["x"])
    assert.deepStrictEqual(alpnOf(`addresses = ["wss://broker.invalid"]`), [])
  })

  it.each<readonly [error: string, lines: ReadonlyArray<string>, topic?: string]>([
    [
      "bridges.b.addresses: AWS IoT Core needs TLS: write mqtts:// or wss://",
      [...aws, `addresses = ["mqtt://broker.invalid"]`]
    ],
    [`bridges.b.keep_alive: AWS IoT Core accepts at most "20m"`, [...aws, `keep_alive = "21m"`]],
    ["bridges.b.client_id: AWS IoT Core accepts at most 128 bytes", [...aws, `client_id = "${"a".repeat(129)}"`]],
    ["bridges.b.topics.0.qos: AWS IoT Core accepts at most QoS 1", aws, `filter = "a"; qos = 2`],
    [
      `bridges.b.topics.0.filter: "1/2/3/4/5/6/7/8/9" has more than 8 levels, which AWS IoT Core refuses`,
      aws,
      `filter = "3/4/5/6/7/8/9"; remote_prefix = "1/2/"`
    ],
    ["bridges.b.protocol: Azure IoT Hub only speaks MQTT 3.1.1", [
      ...hub,
      `client_id = "d"`,
      `protocol = "5"`
    ], `filter = "devices/d/messages/events/"`],
    [
      "bridges.b.client_id: missing: Azure IoT Hub needs the id of the device",
      [...hub, `username = "x"`]
    ],
    [
      `bridges.b.username: expected "HUB.azure-devices.net/d/?api-version=2021-04-12"`,
      [...hub, `client_id = "d"`, `username = "d"`],
      `filter = "devices/d/messages/events/"`
    ],
    [
      `bridges.b.topics.0.remote_prefix: Azure IoT Hub only accepts messages to "devices/d/messages/events/"`,
      [...hub, `client_id = "d"`]
    ],
    [
      `bridges.b.topics.0.remote_prefix: Azure IoT Hub only sends messages from "devices/d/messages/devicebound/#"`,
      [...hub, `client_id = "d"`],
      `filter = "a/#"; direction = "in"`
    ]
  ])("%s", (error, lines, topic) => assert.deepStrictEqual(errorsOf(...bridge(lines, topic)), [error]))

  it("a module of Azure IoT Hub receives all topics below its name, and a status needs the topic of its events", () => {
    const lines = [...hub, `client_id = "d/m"`, `remote_status_topic = "online"`]
    const bridges = bridgesOf(bridge(lines, `filter = "devices/d/modules/m/#"; direction = "in"`).join("\n"))
    assert.deepStrictEqual(bridgeWarnings({ ...defaultSettings, bridges }), [
      `bridges.b.remote_status_topic: Azure IoT Hub only accepts messages to "devices/d/modules/m/messages/events/"`
    ])
  })

  it("Azure IoT Hub needs the device only once", () => {
    const topic = `filter = ""; local_prefix = "plant"; remote_prefix = "devices/d/messages/events/"`
    const read = (line: string) => {
      const [{ clientId, protocol, username } = { ...bridgeDefaults }] = bridgesOf(
        bridge([...hub, line], topic).join("\n")
      )
      return [clientId, username, protocol]
    }
    const name = "broker.invalid/d/?api-version=2021-04-12"
    assert.deepStrictEqual(read(`client_id = "d"`), ["d", name, "3.1.1"])
    assert.deepStrictEqual(read(`username = "${name}"`), ["d", name, "3.1.1"])
  })
})

describe("the manual of bridges", () => {
  const page = ["docs/guides/edge-bridge.md", "docs/concepts/bridges.md", "docs/reference/bridges.md"]
    .map((file) => fs.readFileSync(path.resolve(import.meta.dirname, "../../../..", file), "utf8")).join("\n")

  it("has valid examples", () => {
    const examples = [...page.matchAll(/^```toml\n(.*?)^```$/gms)].map(([, text = ""]) => text)
    assert.isAtLeast(examples.length, 5)
    for (const example of examples) assert.lengthOf(bridgesOf(example), 1)
    assert.deepStrictEqual(
      examples.flatMap((example) => bridgesOf(example)).map(({ peer }) => peer).filter(Boolean),
      ["aws", "azure-iot-hub", "hivemq-cloud"]
    )
    const variables = [...page.matchAll(/^(EMQTTD_\w+)=(.*)$/gm)].map(([, name = "", value = ""]) => [name, value])
    const environment = Object.fromEntries(variables.map(([name, value]) => [name, value?.replaceAll("'", "")]))
    assert.lengthOf(bridgesOf("", environment), 1)
  })

  it("has the limits of the services", () => {
    const presets = (["aws", "azure-iot-hub", "event-grid", "hivemq-cloud"] as const).map(remoteLimits)
    const rowOf = (name: string) =>
      page.split("\n").find((line) => line.startsWith(`| ${name} |`))?.split("|").slice(2, -1).map((cell) =>
        cell.trim()
      )
    const or = (none: string, value: number, text = String(value)) => value === Infinity ? none : text
    assert.deepStrictEqual(rowOf("Limit"), presets.map(({ service }) => service))
    assert.deepStrictEqual(rowOf("Highest QoS"), presets.map(({ maximumQoS }) => String(maximumQoS)))
    assert.deepStrictEqual(
      rowOf("Payload"),
      presets.map(({ maxPayloadBytes: bytes }) => or("by plan", bytes, formatSize(bytes).replace(/[KM]/, " $&")))
    )
    assert.deepStrictEqual(rowOf("Topic levels"), presets.map(({ maxTopicLevels }) => or("none", maxTopicLevels)))
    assert.deepStrictEqual(rowOf("Incoming filters"), presets.map(({ maxFilters }) => or("none", maxFilters)))
    assert.deepStrictEqual(
      rowOf("Messages per second"),
      presets.map(({ maxPublishRate, speaksMqtt5 }) => or(speaksMqtt5 ? "by plan" : "by hub", maxPublishRate))
    )
    assert.deepStrictEqual(
      rowOf("Longest `keep_alive`"),
      presets.map(({ maxKeepAliveSeconds }) => formatDuration(maxKeepAliveSeconds * 1000))
    )
    assert.deepStrictEqual(
      rowOf("Retained messages"),
      presets.map(({ retainAvailable }) => retainAvailable ? "yes" : "no")
    )
  })
})
