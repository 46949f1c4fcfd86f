// The parts of the sink for Kafka that need no server. test/features/kafka/sink/sink.long.test.ts has the others.
import { Redacted } from "effect"
import { describe, expect, it } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { changeErrors } from "../../../src/config/guard/changeErrors.ts"
import type { SinkSettings } from "../../../src/features/messageRules/settings/sinks.ts"
import { Sequences } from "../../../src/features/kafka/sink/Sequences.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"
import { type GivenSink, withSink } from "../messageRules/sinks/withSink.ts"

/** It connects to nothing. */
const open = (given: GivenSink) => withSink(given, "", async () => {})

describe("the sequence numbers of Kafka's producer", () => {
  const taken = (sequences: Sequences, partition: string, records: number) => {
    const stamp = sequences.take(partition, records)
    return stamp && [stamp.producerEpoch, stamp.firstSequence]
  }

  it("count for each partition, and begin a new epoch after a batch that was given up", () => {
    const sequences = new Sequences(1n, 0)
    expect(["a", "b", "a"].map((one) => taken(sequences, one, 3))).toEqual([[0, 0], [0, 0], [0, 3]])
    sequences.restart("a")
    expect(["a", "b"].map((one) => taken(sequences, one, 1))).toEqual([[1, 0], [0, 3]])
  })

  it("begin a new epoch before they would wrap around", () => {
    const sequences = new Sequences(1n, 0)
    expect([2 ** 31 - 3, 2, 1].map((count) => taken(sequences, "a", count))).toEqual([[0, 0], [0, 2 ** 31 - 3], [1, 0]])
  })

  it("do not repeat for a partition that was evicted", () => {
    const sequences = new Sequences(1n, 0)
    for (let partition = 0; partition <= 10_000; partition++) sequences.take(String(partition), 1)
    expect(taken(sequences, "0", 1)).toEqual([1, 0])
  })

  it("end with the last epoch", () => {
    const sequences = new Sequences(1n, 32_766)
    expect(taken(sequences, "a", 1)).toEqual([32_766, 0])
    sequences.restart("a")
    expect(taken(sequences, "a", 1)).toBeUndefined()
  })
})

it.each([
  [{ brokers: [] }, "sinks.s.brokers: needed"],
  [{ topic: "" }, "sinks.s.topic is missing"],
  [{ topic: "a/${b}" }, "sinks.s.topic: a topic has"],
  [{ recordKey: "${a[}" }, "sinks.s.record_key: ${a[} is not a placeholder"],
  [{ key: "${clientid}" }, "The key of a record is record_key"],
  [{ url: "https://kafka.invalid" }, `sinks.s.url has no effect with type = "kafka"`]
])(
  "a sink for Kafka with %j does not open",
  (given, message) =>
    expect(open({ type: "kafka", brokers: ["127.0.0.1:1"], topic: "t", ...given })).rejects.toThrow(message)
)

it.each(
  [
    [{ saslMechanism: "scram-sha-256" }, "sasl_mechanism"],
    [{ username: "u" }, "username"],
    [{ oauthClientSecret: Redacted.make("hush") }, "oauth_client_secret"]
  ] as const
)(
  "another sink with Kafka's setting %j does not open",
  (given, key) =>
    expect(open({ type: "http", url: "http://127.0.0.1:1", ...given })).rejects
      .toThrow(`sinks.s.${key} has no effect with type = "http"`)
)

it.each([
  ["brokers", { brokers: ["a.invalid:9092", "b.invalid:9092"] }],
  ["oauth_token_url", { oauthTokenUrl: "https://b.invalid/token" }],
  ["tls", { tls: false }]
])("a stored change of %s does not get the old secret", (key, changed) => {
  const sink: SinkSettings = {
    ...sinkDefaults,
    name: "s",
    type: "kafka",
    brokers: ["a.invalid:9092"],
    tls: true,
    saslMechanism: "oauthbearer",
    oauthTokenUrl: "https://a.invalid/token",
    oauthClientSecret: Redacted.make("hush")
  }
  const settingsWith = (one: SinkSettings) => ({ ...defaultSettings, sinks: [one] })
  const errors = changeErrors(settingsWith(sink), settingsWith({ ...sink, ...changed }), [`sinks.s.${key}`])
  expect(errors.map((one) => one.key)).toEqual(["sinks.s.oauth_client_secret"])
})
