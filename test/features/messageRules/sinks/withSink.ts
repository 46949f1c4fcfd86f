// Opens a sink for a test: alone, or behind rules in a real broker.
import { Effect, Exit, Result, Scope } from "effect"
import { defaultSettings } from "../../../../src/app/settings/catalog.ts"
import {
  messageRuleDefaults,
  type MessageRuleSettings
} from "../../../../src/features/messageRules/settings/messageRules.ts"
import type { SinkSettings } from "../../../../src/features/messageRules/settings/sinks.ts"
import type { Envelope } from "../../../../src/features/messageRules/Envelope.ts"
import { openSink } from "../../../../src/features/messageRules/openSink.ts"
import type { RuleStatus } from "../../../../src/features/messageRules/RuleStatus.ts"
import { fullReason, type SinkFailed } from "../../../../src/features/messageRules/Sink.ts"
import type { ValueMap } from "../../../../src/features/messageRules/sql/Value.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { sinkDefaults } from "../../../support/sinkDefaults.ts"
import { MessageRulesService } from "../../../../src/features/messageRules/MessageRulesService.ts"

export type GivenSink = Partial<SinkSettings> & Pick<SinkSettings, "type">

export const results = (...all: ReadonlyArray<ValueMap>): ReadonlyArray<Envelope> =>
  all.map((fields, index) => ({ id: `id-${index}`, clientId: "c", topic: "t", hops: 0, fields }))

/** The refused results of a batch, as pairs of a position and a reason. */
export const reasonsOf = (failure: SinkFailed | undefined) =>
  [...failure?.refused ?? []].map(([index, refusal]) => [index, fullReason(refusal)] as const)

/** Says what the writer would do with the first result that has failed. */
export const verdictOf = (failure: SinkFailed | undefined): string => {
  if (failure?.kind !== "data") return failure?.kind ?? "written"
  const [first = failure] = failure.refused?.values() ?? []
  return typeof first !== "string" && first.isDoubtful === true ? "doubtful" : "data"
}

export const withSink = async (
  given: GivenSink,
  template: string,
  run: (write: (rows: ReadonlyArray<Envelope>) => Promise<SinkFailed | undefined>) => Promise<void>
) => {
  const scope = Scope.makeUnsafe()
  try {
    const settings = { ...sinkDefaults, name: "s", timeoutMillis: 20_000, ...given }
    const host = { dataDir: defaultSettings.node.dataDir }
    const sink = await Effect.runPromise(openSink(settings, host).pipe(Effect.provideService(Scope.Scope, scope)))
    const writer = Result.getOrThrow(sink.writer(template))
    await run((rows) =>
      Effect.runPromise(
        Effect.match(writer.write(rows), { onFailure: (failure) => failure, onSuccess: () => undefined })
      )
    )
  } finally {
    await Effect.runPromise(Scope.close(scope, Exit.void))
  }
}

/** Writes one batch through a sink of its own. */
export const writeOnce = async (given: GivenSink, template: string, ...rows: ReadonlyArray<ValueMap>) => {
  let failure: SinkFailed | undefined
  await withSink(given, template, async (write) => void (failure = await write(results(...rows))))
  return failure
}

/** All rules write to the one sink. */
export const withRulesFor = async (
  given: GivenSink,
  rules: ReadonlyArray<Partial<MessageRuleSettings> & Pick<MessageRuleSettings, "name" | "sql">>,
  run: (broker: DurableBroker, statuses: () => ReadonlyArray<RuleStatus>) => Promise<void>,
  durability = defaultSettings.store.durability
) => {
  const sink = { ...sinkDefaults, timeoutMillis: 60_000, ...given, name: "s" }
  const all = rules.map((one) => ({ ...messageRuleDefaults, ...one, sink: "s" }))
  const broker = new DurableBroker((settings) => ({
    ...settings,
    store: { ...settings.store, durability },
    message_rules: all,
    sinks: [sink]
  }))
  try {
    await run(await broker.start(), () => broker.broker.extensions.get(MessageRulesService)?.list() ?? [])
  } finally {
    await broker.stop()
  }
}

/** Sends all messages in one write, so that their results meet in a batch. */
export const publishAtOnce = async (
  at: DurableBroker,
  all: ReadonlyArray<readonly [topic: string, string | Buffer]>
) => {
  const client = await at.connect(5)
  client.send(
    ...all.map(([topic, payload]) => ({ cmd: "publish", topic, payload, qos: 0, dup: false, retain: false }) as const)
  )
  await client.ping()
}
