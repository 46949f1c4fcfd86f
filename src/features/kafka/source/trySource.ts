// Tries a Kafka source step by step. It commits nothing and publishes nothing.
import { Effect, Result } from "effect"
import { sumOf } from "../../../base/std/collections.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { counted } from "../../../base/std/text.ts"
import { failureOf, KafkaCode, type KafkaFailed } from "../client/KafkaFailed.ts"
import { groupOf, type KafkaSourceSettings } from "../settings/kafkaSources.ts"
import { committedBatches } from "./batches.ts"
import { type CheckedSource, checkSource } from "./checkSource.ts"
import { earliest, latest, TopicRequests } from "./TopicRequests.ts"

interface Step {
  readonly step: "settings" | "connect" | "group" | "record"
  readonly ok: boolean
  readonly text: string
}

/** The last offsets may be markers of transactions. */
const sampleOffsets = 10

export const trySource = Effect.fnUntraced(function* (settings: KafkaSourceSettings) {
  const checked = checkSource(settings)
  const steps: Array<Step> = []
  if (Result.isFailure(checked)) {
    steps.push({
      step: "settings",
      ok: false,
      text: checked.failure.map((one) => `${one.key}: ${one.message}`).join("; ")
    })
  } else {
    steps.push({ step: "settings", ok: true, text: `the source may publish to ${checked.success.mapping.filter}` })
    yield* Effect.catch(Effect.scoped(tryKafka(checked.success, steps)), ({ message }) => {
      const step = (["connect", "group"] as const)[steps.length - 1] ?? "record"
      return Effect.sync(() => steps.push({ step, ok: false, text: message }))
    })
  }
  return { ok: steps.every(({ ok }) => ok), steps }
})

const tryKafka = Effect.fnUntraced(function* ({ mapping, settings, target }: CheckedSource, steps: Array<Step>) {
  const requests = yield* TopicRequests.open(target, settings)
  const layout = yield* requests.layout
  const indexes = [...layout.leaders.keys()]
  const [firsts, ends] = yield* Effect.forEach([earliest, latest], (time) => requests.offsetsAt(layout, indexes, time))
  const ranges = indexes.map((index) => ({ index, first: firsts?.get(index) ?? 0, end: ends?.get(index) ?? 0 }))
  steps.push({ step: "connect", ok: true, text: `${requests.subject} has ${counted(indexes.length, "partition")}` })

  const committed = yield* requests.committed(indexes.length)
  const lag = sumOf(ranges, ({ end, first, index }) => Math.max(0, end - (committed[index]?.offset ?? first)))
  const group = `group ${JSON.stringify(groupOf(settings))}`
  const text = committed.some((one) => one !== undefined)
    ? `${group} has offsets, with a lag of ${lag}`
    : `${group} has no offsets, so a new source starts at "${settings.start}"`
  steps.push({ step: "group", ok: true, text })

  // An empty partition still shows whether the source may read.
  const { end = 0, first = 0, index = 0 } = ranges.find((one) => one.end > one.first) ?? ranges[0] ?? {}
  const offset = Math.max(first, end - sampleOffsets)
  const [fetched] = yield* requests.fetch(layout.leaders[index] ?? -1, [{ index, offset }], 0)
  const code = fetched?.errorCode ?? KafkaCode.LeaderNotAvailable
  if (fetched === undefined || code !== 0) return yield* failureOf(code, requests.subject)
  let last: { readonly offset: number; readonly mapped: ReturnType<typeof mapping.map> } | KafkaFailed | undefined
  for (const { failure, records } of committedBatches(fetched)) {
    const record = records.at(-1)
    const offset = Number(record?.offset)
    last = record === undefined
      ? failure ?? last
      : { offset, mapped: mapping.map(record, { partition: index, offset }) }
  }
  if (last === undefined) return void steps.push({ step: "record", ok: true, text: "the topic has no record to try" })
  if ("kind" in last) return yield* last
  const { mapped } = last
  const subject = `the record at offset ${last.offset} of partition ${index} would`
  return void steps.push(
    mapped instanceof InputError
      ? { step: "record", ok: false, text: `${subject} be a dead letter: ${mapped.reason}` }
      : {
        step: "record",
        ok: true,
        text: `${subject} go to ${mapped.topic}, with ${counted(mapped.payload.length, "byte")}`
      }
  )
})
