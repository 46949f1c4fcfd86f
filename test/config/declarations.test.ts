// The things that follow from the declaration of a setting.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { catalog, decodeSettings, defaultSettings } from "../../src/app/settings/catalog.ts"
import { changedForRestart, withLiveTables } from "../../src/config/changedSettings.ts"
import { formatError } from "../../src/config/decodeSettings.ts"
import { parseSettings } from "../../src/config/parseSettings.ts"
import { duration, quotedList } from "../../src/config/settingCodecs.ts"
import { paragraphsOf, setting } from "../../src/config/table.ts"
import { differentSettings, uniformSettings } from "../../src/config/uniformSettings.ts"
import { sinkTypes } from "../support/sinkDefaults.ts"

const decoded = (text: string) => decodeSettings([Result.getOrThrow(parseSettings("a.toml", text))])
const settingsOf = (text: string) => Result.getOrThrow(decoded(text))
const errorsOf = (text: string) => Result.getOrThrow(Result.flip(decoded(text))).map(formatError)

describe("a declaration", () => {
  it("is data for a form", () => {
    const pause = setting("pause", "Pause", duration("1s", "1h", "never"), "1m30s")`
      The pause between two
      attempts, {range}:
        pause = "5s"
      That is all.

      A second paragraph.`
    assert.strictEqual(pause.default, 90_000)
    const shape = { kind: "number", unit: "milliseconds", minimum: 1_000, maximum: 3_600_000, also: "never" } as const
    assert.deepStrictEqual(pause.codec.shape, shape)
    assert.deepStrictEqual(paragraphsOf(pause.explanation, shape), [
      'The pause between two attempts, "1s" to "1h":',
      '  pause = "5s"',
      "That is all.",
      "",
      "A second paragraph."
    ])
  })

  it("needs a default within its range", () => {
    assert.throws(() => setting("pause", "Pause", duration("1s", "1h"), "2h"), /pause refuses its default/)
  })
})

describe("a required setting", () => {
  it("is reported if it is missing", () => {
    assert.deepStrictEqual(errorsOf('[message_rules.a]\nsink = "b"\n[sinks.b]\nurl = ""'), [
      "a.toml:1: message_rules.a.sql: missing: this setting is required",
      "a.toml:3: sinks.b.type: missing: this setting is required"
    ])
  })

  it("is reported once if it is wrong or misspelt", () => {
    assert.deepStrictEqual(errorsOf('[sinks.a]\ntype = "pigeon"\n[sinks.b]\ntyp = "file"'), [
      `a.toml:2: sinks.a.type: expected ${quotedList(sinkTypes, "or")}, got "pigeon"`,
      "a.toml:4: sinks.b.typ: unknown key; did you mean sinks.b.type?"
    ])
  })
})

describe("a reload", () => {
  it("applies a live setting of a table that needs a restart", () => {
    const next = settingsOf('[cluster]\ntoken_file = "/token"\nmax_members = 5')
    assert.deepStrictEqual(changedForRestart(defaultSettings, next), ["cluster.max_members"])
    assert.deepStrictEqual(withLiveTables(defaultSettings, next).cluster, {
      ...defaultSettings.cluster,
      tokenFile: "/token"
    })
  })

  it("applies named tables as a whole, because they come and go", () => {
    for (const [name, { example, fields, isLive }] of Object.entries(catalog.sections)) {
      if (example === undefined) continue
      assert.isTrue(isLive, name)
      assert.deepStrictEqual(
        Object.values(fields).flatMap(({ marks }) => marks).filter((mark) =>
          !["required", "trust", "dials", "local"].includes(mark)
        ),
        [],
        name
      )
    }
  })
})

describe("the settings that nodes compare", () => {
  it("have keys and a notation that do not change", () => {
    const rules = '[message_rules.b]\nsql = ""\n[message_rules.a]\nsql = ""'
    assert.include(Object.fromEntries(uniformSettings(settingsOf(rules))), {
      "access.anonymous": "loopback",
      "access.refused_subscriptions": "",
      "authentication.links": "anonymous",
      "authentication.on_failure": "deny",
      "authentication.takeover": "same_user",
      "authorization.no_match": "allow",
      "authorization.deny_action": "ignore",
      "authorization.deny_covers": "true",
      "cluster.adopt_after": "1m",
      "cluster.forget_after": "1d",
      "cluster.max_frame": "8MiB",
      "cluster.minority": "serve",
      "cluster.suspicion_timeout": "5s",
      "cluster.takeover_timeout": "10s",
      "connection.max_client_id_length": "1024",
      "connection.max_packet_size": "16MiB",
      "connection.max_topic_length": "65535",
      "connection.max_topic_levels": "128",
      "connection.maximum_qos": "2",
      "connection.retain_available": "true",
      "connection.shared_available": "true",
      "connection.wildcard_available": "true",
      "queue.capacity": "0",
      "queue.max_bytes": "1GiB",
      "queue.store_qos0": "true",
      "queue.when_full": "drop_oldest_qos0_first",
      "retain.expiry": "never",
      "retain.max_messages": "1000000",
      "retain.max_payload": "16MiB",
      "retain.max_total": "1GiB",
      "session.max_expiry": "never",
      "session.max_subscriptions": "100000",
      "session.persistent_expiry": "90d",
      "shared.strategy": "round_robin",
      "store.durability": "fsync",
      "store.engine": "sqlite",
      "will.max_delay": "never",
      "message_rules": "a,b",
      "zones": ""
    })
  })

  const differing = (one: string, other: string) =>
    differentSettings(new Map([one, other].map((text, node) => [`n${node}`, uniformSettings(settingsOf(text))])))
  const far = 'addresses = ["mqtts://far"]'
  const bridge = (lines: string, filter = "a/#") =>
    `[bridges.up]\n${lines}\n[[bridges.up.topics]]\nfilter = "${filter}"`
  const rules = (last: string) =>
    Array.from({ length: 200 }, (_, at) => `[message_rules.r${at}]\nsql = "${at === 199 ? last : "a"}"`).join("\n")

  it.each([
    ["message_rules.r", '[message_rules.r]\nsql = "a"', '[message_rules.r]\nsql = "b"'],
    ["message_rules.*", rules("a"), rules("b")],
    ["bridges.up", bridge(far), ""],
    ["bridges.up", bridge(far), bridge(far, "b/#")],
    ["bridges.up", bridge(far), bridge('addresses = ["mqtt://two"]')],
    ["sinks.s", '[sinks.s]\ntype = "http"\nbody = "list"', '[sinks.s]\ntype = "http"'],
    ["zones.z", "[zones.z.queue]\ncapacity = 5", "[zones.z.queue]\ncapacity = 6"]
  ])("include the content of %s", (key, one, other) => {
    assert.deepStrictEqual(differing(one, other).map((different) => different.key), [key])
    assert.deepStrictEqual(differing(one, one), [])
  })

  it("do not depend on secrets, paths or written defaults", () => {
    const one = bridge('username = "u"\npassword = "one"\nca = "/one.pem"\nmax_hops = 3\naddresses = ["mqtts://far"]')
    const other = bridge('username = "u"\npassword = "two"\nca = "/two.pem"\naddresses = ["mqtts://far"]')
    assert.deepStrictEqual(differing(one, other), [])
  })

  it("have no secret", () => {
    const all = Object.values(catalog.sections).flatMap(({ fields }) => Object.values(fields))
    assert.deepStrictEqual(all.filter(({ codec, marks }) => codec.isSecret && marks.includes("uniform")), [])
  })
})

describe("the table of a sink", () => {
  it("keeps the order of the released settings, on which the digests of other nodes depend", () => {
    const released = ("type url password headers method body tls tls_verify ca certificate key path format " +
      "max_file_size max_files batch_size batch_bytes batch_time timeout pool_size retry_min retry_max").split(" ")
    const keys = Object.values(catalog.sections.sinks.fields).map(({ key }) => key)
    assert.deepStrictEqual(keys.filter((key) => released.includes(key)), released)
    assert.includeMembers([...sinkTypes], ["postgres", "mysql", "influx", "redis", "http", "file"])
  })
})
