// Each build has all four codecs, TLS and SCRAM: a message goes to Kafka, and a record of Java's comes back.
// The bundles replace parts of the library, so tests on the source cannot show this.
import { spawn } from "node:child_process"
import { connectAsync } from "mqtt"
import * as path from "node:path"
import { createInterface } from "node:readline"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../../../product/e2e/support/BrokerProcess.ts"
import { onlyIf } from "../../../support/applicable.ts"
import { projectRoot } from "../../../support/brokerCommand.ts"
import { Kafka, kafkaStartMillis, kafkaUsers, missingKafka } from "../../../support/Kafka.ts"
import { ended } from "../../../support/serverProcess.ts"

type Tables = Record<string, Record<string, object>>
/** Returns the port. */
type Start = (tables: Tables) => Promise<number>

const asProgram: Start = async (tables) => {
  const lines = Object.entries(tables).flatMap(([section, named]) =>
    Object.entries(named).flatMap(([name, table]) => [
      `[${section}.${name}]`,
      ...Object.entries(table).map(([key, value]) => `${key} = ${JSON.stringify(value)}`)
    ])
  )
  const broker = await BrokerProcess.start(lines.join("\n"))
  onTestFinished(() => broker.stop())
  return broker.port
}

const asLibrary = (node: string): Start => async (tables) => {
  const code = `const { createBroker } = await import(process.argv[1])
    console.log((await createBroker(JSON.parse(process.argv[2]))).port)`
  const library = path.join(projectRoot, "dist/npm/index.js")
  const child = spawn(node, ["--input-type=module", "-e", code, library, JSON.stringify(tables)], {
    stdio: ["ignore", "pipe", "inherit"]
  })
  onTestFinished(() => ended(child, "SIGKILL"))
  for await (const line of createInterface({ input: child.stdout })) return Number(line)
  throw new Error("the library has not started")
}

const codecs = ["gzip", "snappy", "lz4", "zstd"] as const
const patience = { timeout: 60_000, interval: 100 }
/** `make test-kafka` has built the npm package. */
const withPackage = onlyIf(process.env["TEST_PART"] === "kafka")

describe.skipIf(missingKafka !== undefined)("Kafka with each codec", () => {
  let kafka: Kafka
  beforeAll(async () => void (kafka = await Kafka.shared()), kafkaStartMillis)
  afterAll(() => kafka?.stop())

  const roundTrip = async (start: Start, used: ReadonlyArray<typeof codecs[number]>) => {
    const [up, down] = await Promise.all([kafka.createTopic(), kafka.createTopic()])
    const reach = {
      brokers: kafka.brokers("saslTls"),
      tls: true,
      ca: kafka.file("ca.crt"),
      sasl_mechanism: "scram-sha-512",
      username: "admin",
      password: kafkaUsers.admin
    }
    const each = (table: (codec: string) => object) => Object.fromEntries(used.map((codec) => [codec, table(codec)]))
    const port = await start({
      sinks: each((compression) => ({ ...reach, type: "kafka", topic: up, compression })),
      message_rules: each((sink) => ({ sql: `SELECT * FROM "up/${sink}"`, sink })),
      kafka_sources: {
        down: { ...reach, topic: down, group: down, start: "beginning", publish_topic: "down", start_wait: "1s" }
      }
    })
    const client = await connectAsync(`mqtt://127.0.0.1:${port}`)
    onTestFinished(() => client.endAsync(true))
    const received: Array<string> = []
    await client.on("message", (_, payload) => received.push(`${payload}`)).subscribeAsync("down", { qos: 1 })
    for (const compression of used) {
      await client.publishAsync(`up/${compression}`, compression.repeat(500), { qos: 1 })
      await kafka.produce(down, [{ value: compression.repeat(500) }], { compression })
    }
    const values = used.map((codec) => codec.repeat(500))
    await expect.poll(() => received, patience).toEqual(values)
    await expect.poll(async () => (await kafka.consume(up)).map(({ value }) => `${value}`).sort(), patience).toEqual(
      values.toSorted()
    )
  }

  it("in the program", () => roundTrip(asProgram, codecs))

  it(
    "in the library on the Node.js in PATH, which may lack zstd",
    withPackage,
    () => roundTrip(asLibrary("node"), codecs.slice(0, 3))
  )

  it("in the library on TEST_NODE", withPackage, () => roundTrip(asLibrary(process.env["TEST_NODE"] ?? "node"), codecs))
})
