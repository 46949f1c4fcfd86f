import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { catalog } from "../../../../src/app/settings/catalog.ts"
import { Conversion } from "../../../../src/features/compat/import/Conversion.ts"
import { convertRules } from "../../../../src/features/compat/import/emqx/convertRules.ts"
import { Section } from "../../../../src/features/compat/import/emqx/Section.ts"
import { ensureStart } from "../../../../src/features/compat/import/ensureStart.ts"
import { hocon, read } from "./converted.ts"

const emqx = async (...lines: ReadonlyArray<string>) => {
  const to = new Conversion(catalog, "emqx.conf")
  convertRules(to, new Section(hocon(lines.join("\n")), ""))
  return read((await Effect.runPromise(ensureStart(to))).toToml())
}

const rule = (sql: string, ...actions: ReadonlyArray<string>) =>
  `rule_engine.rules.r { sql = ${JSON.stringify(sql)}, actions = [${actions.join(", ")}], metadata.created_at = 1 }`
const all = `SELECT * FROM "t/#"`
const copy = `{ function = republish, args.topic = "copy/\${clientid}" }`

describe("rules of EMQX", () => {
  it("a rule that publishes again keeps its SQL, the QoS of the message and its bytes", async () => {
    const { notes, tree } = await emqx(rule(all, copy))
    assert.deepStrictEqual(notes, [])
    assert.deepStrictEqual(tree.message_rules.r, {
      sql: all,
      publish_topic: "copy/${clientid}",
      publish_qos: "${qos}",
      publish_retain: "${retain}",
      template: "${payload}",
      bytes: "raw"
    })
  })

  it("a disabled source subscribes to nothing, while the actions of its connector go on", async () => {
    const { tree } = await emqx(
      `connectors.mqtt.c.server = "127.0.0.1:1"`,
      `sources.mqtt.s { connector = c, enable = false, parameters.topic = "down/#" }`,
      `actions.mqtt.a { connector = c, parameters.topic = up }`,
      rule(`SELECT * FROM "$bridges/mqtt:s"`, copy)
    )
    const bridges = Object.values<{ start?: string; topics: Array<{ filter: string }> }>(tree.bridges)
    assert.deepStrictEqual(bridges.map(({ start, topics }) => [start, ...topics.map(({ filter }) => filter)]), [[
      "manual",
      "down/#"
    ], [undefined, "up"]])
  })

  it("each action becomes a rule, and a disabled rule stays disabled", async () => {
    const { tree } = await emqx(rule(all, copy, "{ function = console }"), "rule_engine.rules.r.enable = false")
    assert.deepInclude(tree.message_rules.r, { enabled: false, publish_topic: "copy/${clientid}" })
    assert.deepInclude(tree.message_rules["r-2"], { enabled: false, sink: "console" })
    assert.deepStrictEqual(tree.sinks.console, { type: "file", path: "console.jsonl" })
  })

  it("the reasons of a take-over become ours, and texts in results stay", async () => {
    const sqlWith = (first: string, second: string) =>
      `SELECT clientid, 'discarded' AS kind FROM "$events/client_disconnected" WHERE reason != '${first}' AND reason <> '${second}'`
    const { notes, tree } = await emqx(rule(sqlWith("takenover", "discarded"), "{ function = console }"))
    assert.strictEqual(tree.message_rules.r.sql, sqlWith("conflict", "conflict"))
    assert.include(notes.join(), "'takenover' is 'conflict'")
  })

  it("a rule about alarms stays, with a note about their names", async () => {
    const sql = `SELECT name, message FROM "$events/sys/alarm_activated"`
    const { notes, tree } = await emqx(rule(sql, "{ function = console }"))
    assert.strictEqual(tree.message_rules.r.sql, sql)
    assert.include(notes.join(), "other names and details of alarms")
  })

  it.each([
    [`SELECT jq('.a', payload) AS a FROM "t"`, copy, "jq"],
    [`SELECT * FROM "$events/client_connack"`, copy, "there is no event"],
    [`SELECT * FROM "$bridges/rabbitmq:k"`, copy, "is no source for MQTT or Kafka"],
    [all, `"pulsar:k"`, "no sink of the type pulsar"],
    [all, `"http:lost"`, "no action http:lost"],
    [all, `{ function = "my_module:work" }`, "no function my_module:work"]
  ])("names and leaves out %s with %s", async (sql, action, why) => {
    const pulsar = ["actions.pulsar.k.connector = c", "connectors.pulsar.c.authentication.password = hush"]
    const { notes, tree } = await emqx(rule(sql, action), ...pulsar)
    assert.isUndefined(tree.message_rules)
    assert.include(notes.join(), `rule_engine.rules.r: ${sql}  (the rule is left out`)
    assert.include(notes.join(), why)
    assert.notInclude(notes.join(), "hush")
  })

  it("a warning and another filling of a template are named", async () => {
    const action = `{ function = republish, args { topic = a, payload = """{"all": \${payload}}""" } }`
    const { notes, tree } = await emqx(rule(`SELECT payload, payload.AM2301-2.Humidity AS h FROM "t"`, action))
    assert.isDefined(tree.message_rules.r)
    assert.match(notes.join(), /message_rules\.r\.sql:1:/)
    assert.include(notes.join(), "the template is JSON")
  })
})

describe("actions of EMQX", () => {
  it.each([
    [
      "http",
      `url = "https://hook.invalid/in/", headers { Authorization = "Bearer hush", connection = keep-alive }, ssl { enable = true, verify = verify_peer }`,
      `path = "/v1", method = put, body = "\${payload}"`,
      {
        url: "https://hook.invalid/in/v1",
        method: "put",
        headers: ["content-type: application/json", "authorization: Bearer hush"],
        tls_verify: true
      },
      "${payload}"
    ],
    [
      "timescale",
      `server = "db.invalid:5433", database = plant, username = "ann@x", password = hush, ssl.enable = false`,
      `sql = "INSERT INTO t (a) VALUES (\${topic})"`,
      { type: "postgres", url: "postgres://ann%40x@db.invalid:5433/plant", password: "hush" },
      "INSERT INTO t (a) VALUES (${topic})"
    ],
    [
      "mysql",
      `server = "db.invalid", database = plant, username = ann, ssl.enable = true`,
      `sql = "INSERT INTO t (a) VALUES (\${topic})"`,
      { type: "mysql", url: "mysql://ann@db.invalid/plant", tls: true, tls_verify: false },
      "INSERT INTO t (a) VALUES (${topic})"
    ],
    [
      "redis",
      `parameters { redis_type = single, server = "cache.invalid:6379", database = 2, password = hush }`,
      `command_template = [HSET, "last of all", "\${topic}", "\${payload}"]`,
      { type: "redis", url: "redis://cache.invalid:6379/2", password: "hush" },
      `HSET "last of all" \${topic} \${payload}`
    ],
    [
      "influxdb",
      `server = "series.invalid", parameters { influxdb_type = influxdb_api_v2, bucket = b, org = o, token = hush }`,
      `precision = ns, write_syntax = "m,c=\${clientid} v=\${payload.v}"`,
      { type: "influx", url: "http://series.invalid:8086/api/v2/write?org=o&bucket=b&precision=ms", password: "hush" },
      "m,c=${clientid} v=${payload.v} ${timestamp}"
    ]
  ])("%s becomes a sink", async (type, connector, parameters, sink, template) => {
    const { notes, tree } = await emqx(
      `connectors.${type}.c { ${connector} }`,
      `actions.${type}.a { connector = c, parameters { ${parameters} } }`,
      rule(all, `"${type}:a"`)
    )
    assert.deepStrictEqual(notes, [])
    assert.deepInclude(tree.sinks.a, sink)
    assert.deepStrictEqual(tree.message_rules.r, { sql: all, sink: "a", template, bytes: "raw" })
  })

  it("a word of a Redis command keeps its quotes", async () => {
    const { tree } = await emqx(
      `connectors.redis.c.server = "127.0.0.1:1"`,
      `actions.redis.a { connector = c, parameters.command_template = [RPUSH, jobs, """{"n":\${qos}}"""] }`,
      rule(all, `"redis:a"`)
    )
    assert.strictEqual(tree.message_rules.r.template, `RPUSH jobs "{""n"":\${qos}}"`)
  })

  it("a placeholder of a statement loses its quotes, and other texts keep theirs", async () => {
    const sql = `INSERT INTO t VALUES ("\${clientid}", '\${topic}', 'a', "b", \${payload})`
    const { notes, tree } = await emqx(
      `connectors.mysql.c { server = "db.invalid", database = plant }`,
      `actions.mysql.a { connector = c, parameters { sql = ${JSON.stringify(sql)}, undefined_vars_as_null = true } }`,
      rule(all, `"mysql:a"`)
    )
    assert.deepStrictEqual(notes, [])
    assert.strictEqual(
      tree.message_rules.r.template,
      `INSERT INTO t VALUES (\${clientid}, \${topic}, 'a', "b", \${payload})`
    )
  })

  it("a line of InfluxDB gets no timestamp that the rule does not select", async () => {
    const { notes, tree } = await emqx(
      `connectors.influxdb.c { server = "series.invalid", parameters.database = plant }`,
      `actions.influxdb.a { connector = c, parameters.write_syntax = "m v=\${v}" }`,
      rule(`SELECT payload.v AS v FROM "t"`, `"influxdb:a"`)
    )
    assert.deepStrictEqual([notes, tree.message_rules.r.template], [[], "m v=${v}"])
  })

  it("an older web hook with a local topic needs no rule", async () => {
    const { tree } = await emqx(`bridges.webhook.w { url = "http://hook.invalid/in", local_topic = "t/#" }`)
    assert.deepStrictEqual(tree.message_rules.w, { sql: all, sink: "w", bytes: "raw" })
  })

  it("each source has a bridge of its own, with the next fixed client id", async () => {
    const { tree } = await emqx(
      `connectors.mqtt.c { server = "peer.invalid", static_clientids = [{ node = "a@b", ids = [one, two] }] }`,
      `sources.mqtt.a { connector = c, parameters.topic = "$share/g/a/#" }`,
      `sources.mqtt.b { connector = c, parameters { topic = b, qos = 2 } }`
    )
    assert.deepInclude(tree.bridges.c, {
      client_id: "one",
      topics: [{ filter: "a/#", direction: "in", qos: 1, local_prefix: "$incoming/a/" }]
    })
    assert.deepInclude(tree.bridges["c-b"], {
      client_id: "two",
      topics: [{ filter: "b", direction: "in", qos: 2, local_prefix: "$incoming/b/" }]
    })
  })

  it("an MQTT connector has the defaults of EMQX, and what is not converted is named", async () => {
    const { notes, tree } = await emqx(
      `connectors.mqtt.c { server = "peer.invalid", ssl.enable = true, password = hush, username = u, max_inflight = 5 }`,
      `connectors.mqtt.idle { server = "peer.invalid", password = hush }`,
      `actions.mqtt.a { connector = c, parameters.topic = "up/\${topic}" }`,
      rule(all, `"mqtt:a"`)
    )
    assert.deepStrictEqual(tree.bridges, {
      c: {
        addresses: ["mqtts://peer.invalid:1883"],
        protocol: "3.1.1",
        bridge_bit: false,
        username: "u",
        password: "hush",
        clean_start: true,
        keep_alive: "160s",
        topics: [{ filter: "up/#", qos: 1, local_prefix: "$outgoing/a/" }]
      }
    })
    for (const named of ["c.max_inflight = 5", "c.ssl.verify", "mqtt.idle"]) assert.include(notes.join(), named)
    assert.notInclude(notes.join(), "hush")
  })
})

describe("Kafka in EMQX", () => {
  const producer = (type: string, connector: string, parameters: string) =>
    emqx(
      `connectors.${type}.c { bootstrap_hosts = "a.invalid, b.invalid:9", ${connector} }`,
      `actions.${type}.k { connector = c, parameters { topic = t, ${parameters} } }`,
      rule(all, `"${type}:k"`)
    )
  const brokers = ["a.invalid:9092", "b.invalid:9"]

  it("an action with defaults still writes the whole result as JSON", async () => {
    const { notes, tree } = await producer("kafka_producer", "authentication = none", `message.key = "\${.clientid}"`)
    assert.deepStrictEqual(tree.sinks.k, { type: "kafka", brokers, topic: "t" })
    assert.deepStrictEqual(tree.message_rules.r, { sql: all, sink: "k", template: "${.}", bytes: "raw" })
    assert.include(notes.join(), "the key now chooses the partition")
    assert.notInclude(notes.join(), "no equivalent")
  })

  it("keeps the login and the templates, and names the rest", async () => {
    const { notes, tree } = await producer(
      "kafka_producer",
      `authentication { mechanism = scram_sha_512, username = u, password = hush }, socket_opts.nodelay = true
       ssl { enable = true, verify = verify_peer, server_name_indication = auto }`,
      `message { key = "\${topic}", value = "\${payload}", timestamp = "\${payload.at}" }, compression = snappy
       kafka_ext_headers = [{ kafka_ext_header_key = q, kafka_ext_header_value = "\${qos}" }], partitions_limit = 2
       kafka_headers = "\${pub_props}", required_acks = none, partition_strategy = key_dispatch, buffer.mode = disk`
    )
    assert.deepStrictEqual(tree.sinks.k, {
      ...{ type: "kafka", brokers, sasl_mechanism: "scram-sha-512", username: "u", password: "hush", tls: true },
      ...{ topic: "t", record_key: "${topic}", record_headers: ["q: ${qos}"], record_timestamp: "${payload.at}" },
      compression: "snappy"
    })
    assert.strictEqual(tree.message_rules.r.template, "${payload}")
    for (
      const part of ["socket_opts, buffer", "partitions_limit", "${pub_props}", "in-sync", "may differ", "milliseconds"]
    ) {
      assert.include(notes.join(), part)
    }
    assert.notMatch(notes.join(), /hush|server_name_indication/)
  })

  it.each([
    ["azure_event_hub_producer", "password = hush", {
      brokers: ["a.invalid:9093", "b.invalid:9"],
      username: "$ConnectionString",
      tls: true
    }],
    ["confluent_producer", "username = u, password = hush", { sasl_mechanism: "plain", tls: true }],
    [
      "kafka_producer",
      `mechanism = oauth, endpoint_uri = "https://id.invalid/t", client_id = i, client_secret = hush, extensions.a = b`,
      { sasl_mechanism: "oauthbearer", oauth_client_secret: "hush", oauth_extensions: ["a=b"] }
    ]
  ])("converts the login of %s with %s", async (type, login, expected) => {
    const { notes, tree } = await producer(type, `authentication { ${login} }`, "")
    assert.strictEqual(notes.join().includes("HTTP Basic"), login.includes("oauth"))
    assert.deepInclude(tree.sinks.k, expected)
    assert.isDefined(tree.message_rules.r)
  })

  it.each([["authentication.kerberos_principal = p", "Kerberos"], ["authentication = msk_iam", "msk_iam"]])(
    "leaves out an action with %s",
    async (login, name) => {
      const { notes, tree } = await producer("kafka_producer", login, "")
      assert.deepStrictEqual([tree.sinks, tree.message_rules], [undefined, undefined])
      assert.include(notes.join(), `cannot log in to Kafka with ${name}`)
    }
  )

  it("leaves out an action whose header would get another name", async () => {
    const header = `kafka_ext_headers = [{ kafka_ext_header_key = "ce:id", kafka_ext_header_value = "\${id}" }]`
    const { notes, tree } = await producer("kafka_producer", "authentication = none", header)
    assert.isUndefined(tree.sinks)
    assert.include(notes.join(), "cannot have a colon")
  })

  it("converts the older bridges in both directions", async () => {
    const { tree } = await emqx(
      `bridges.kafka.up { bootstrap_hosts = "a.invalid", local_topic = "t/#", kafka.topic = t }`,
      `bridges.kafka_consumer.down { bootstrap_hosts = "a.invalid", kafka.offset_reset_policy = earliest`,
      `  topic_mapping = [{ kafka_topic = c, mqtt_topic = "c/\${.key}", qos = 1, payload_template = "\${.ts}" }] }`
    )
    assert.deepInclude(tree.sinks.up, { topic: "t" })
    assert.deepInclude(tree.message_rules.up, { sql: all, sink: "up", template: "${.}" })
    assert.deepStrictEqual(tree.kafka_sources.down, {
      ...{ brokers: ["a.invalid:9092"], topic: "c", group: "emqx-kafka-consumer-down", start: "beginning" },
      ...{ publish_topic: "c/${key}", publish_payload: "${timestamp}", publish_qos: 1, publish_retain: false }
    })
  })

  const consumer = (select: string, ...actions: ReadonlyArray<string>) =>
    emqx(
      `connectors.kafka_consumer.c.bootstrap_hosts = "a.invalid"`,
      "sources.kafka_consumer.s { connector = c, parameters { topic = c, group_id = g } }",
      rule(`SELECT ${select.replace(/ WHERE|$/, ` FROM "$bridges/kafka_consumer:s"$&`)}`, ...actions)
    )
  const republish = (topic: string, more = "") => `{ function = republish, args { topic = "${topic}", ${more} } }`

  it("each republish of a consumer's rule becomes a source, and only one keeps the group", async () => {
    const actions = [republish("a/${device}"), republish("b/${payload.id}", `payload = "", qos = 1`)]
    const { notes, tree } = await consumer("key AS device, json_decode(value) AS payload", ...actions)
    assert.isUndefined(tree.message_rules)
    const { s: first, "s-2": second } = tree.kafka_sources
    assert.deepInclude(first, { group: "g", publish_topic: "a/${key}", publish_payload: "${value}", publish_qos: 0 })
    assert.deepInclude(second, {
      publish_topic: "b/${value.id}",
      publish_payload: `{"device": \${key}, "payload": \${value}}`
    })
    assert.isUndefined(second.group)
    assert.include(notes.join(), "Stop EMQX first")
  })

  it.each([
    ["* WHERE key = 'a'", republish("a", `payload = "\${value}"`), "does more than republish"],
    ["upper(value) AS payload", republish("a"), "does more than republish"],
    ["*", "{ function = console }", "does more than republish"],
    ["*", republish("a"), "a record of Kafka has no ${payload}"],
    ["*", republish("${key}", `payload = "\${value}"`), "could choose any topic"]
  ])("names and leaves out the consumer's rule SELECT %s with %s", async (select, action, why) => {
    const { notes, tree } = await consumer(select, action)
    assert.isEmpty({ ...tree.kafka_sources, ...tree.message_rules, ...tree.sinks })
    assert.include(notes.join(), why)
  })
})
