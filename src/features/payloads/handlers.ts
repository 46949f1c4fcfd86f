// Lists the declarations and their invalid payloads, and tries a declaration that is not stored yet.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import { join } from "node:path"
import type { Work } from "../../base/otp/inSlices.ts"
import { decodePayload } from "../../broker/publish/decodePayload.ts"
import { pathError, uploadsFolder } from "../../config/guard/filesFolder.ts"
import { isPlainFilter } from "../../config/sections/streams.ts"
import { shownId, shownTenant } from "../../config/sessionIds.ts"
import { Invalid } from "../../manage/errors.ts"
import { decodedField, shownDecoded } from "../../manage/messages/decodedField.ts"
import { distinctMessages } from "../../manage/messages/distinctMessages.ts"
import { shownPayload } from "../../manage/messages/messageFields.ts"
import { recentMessages } from "../../manage/messages/recentMessages.ts"
import { type Handlers, orNotFound } from "../../manage/server/Handlers.ts"
import { type Parts, runInSlices } from "../../manage/server/NodeParts.ts"
import { costOfReading } from "../../manage/streams/valueReaders.ts"
import type { CheckedMessage, Draft, PayloadsApi } from "./api.ts"
import { loadDeclaration, type ReadFile, readFromDisk } from "./loadDeclaration.ts"
import { type InvalidSample, sampleBytes } from "./PayloadChecks.ts"
import { PayloadsService } from "./PayloadsService.ts"
import { TopicFormats } from "./TopicFormats.ts"

type Needs = Parts<"currentSettings" | "extensions" | "publish" | "retainer" | "scheduler" | "streams" | "trafficWatch">

const rowOf = ({ scheduler }: Needs, sample: Omit<InvalidSample, "error">): CheckedMessage => ({
  at: Math.round(scheduler.clock.toSystemTime(sample.receivedAt)),
  topic: sample.topic,
  publisher: shownId(sample.publisher),
  ...shownTenant(sample.publisher),
  qos: sample.qos,
  payload_bytes: sample.payloadLength,
  ...shownPayload(sample.start),
  truncated: sample.start.length < sample.payloadLength
})

/** A draft may name the files that a stored setting may, and those of the declarations in force. */
const fileReader = ({ currentSettings }: Needs, files: Draft["files"] = {}): ReadFile => (name) => {
  if (Object.hasOwn(files, name)) return Effect.succeed(files[name] ?? "")
  if (currentSettings.payloads.some(({ proto, schema }) => [...proto, schema].includes(name))) return readFromDisk(name)
  const folder = uploadsFolder(currentSettings.node)
  const message = pathError(folder, name, "schema")
  return message === undefined ? readFromDisk(join(folder, name)) : Effect.fail({ message })
}

const tryDraft = Effect.fnUntraced(function* (node: Needs, { files, ...draft }: Draft) {
  const { format, message = "", name = "", proto = [], schema = "", topics } = draft
  const settings = { name, topics, format, proto, message, schema, invalid: "deliver" } as const
  if (!topics.every(isPlainFilter)) return yield* new Invalid({ message: "topics: expected topic filters" })
  const declaration = yield* Effect.mapError(
    loadDeclaration(settings, fileReader(node, files)),
    ({ key, message }) => new Invalid({ message: `${key}: ${message}` })
  )
  const others = node.currentSettings.payloads.filter((one) => one.name !== name)
    .map((one) => ({ format: undefined, settings: one }))
  const payloads = new TopicFormats([declaration, ...others], (one) => one.settings.topics)
  const recent = distinctMessages(
    (yield* recentMessages(node, topics)).map((one) => one.message)
      .filter(({ topic }) => payloads.find(topic) === declaration),
    ({ payload, topic }) => [topic, Buffer.from(payload).toString("latin1")]
  )
  const { births } = node.publish.hooks
  const messages = yield* runInSlices(node, function* (): Work<ReadonlyArray<CheckedMessage>> {
    const rows: Array<CheckedMessage> = []
    for (const one of recent) {
      const { payload, payloadLength, publisher, qos, receivedAt, topic } = one
      const error = declaration.check(one, births?.of(topic)?.names)
      const decoded = payloadLength > sampleBytes ? undefined : decodePayload({ births, payloads }, one)
      rows.push({
        ...rowOf(node, { start: payload.subarray(0, sampleBytes), payloadLength, publisher, qos, receivedAt, topic }),
        ...decoded && { decoded: shownDecoded(decoded) },
        ...error !== undefined && { error }
      })
      yield costOfReading(payloadLength)
    }
    return rows
  })
  return { messages, warnings: declaration.warnings }
})

export const handlers: Handlers<typeof PayloadsApi, Needs> = (node) => {
  const inForce = () => node.extensions.get(PayloadsService)?.all ?? []
  return {
    list: () =>
      Effect.sync(() => ({
        payloads: inForce().map(({ settings: { format, invalid, message, name, schema, topics }, tally }) => ({
          name,
          topics,
          format,
          message,
          has_schema: schema !== "",
          refuses: invalid === "refuse",
          valid: tally.valid,
          invalid: tally.invalid
        }))
      })),
    samples: Effect.fnUntraced(function* ({ params: { name } }) {
      const found = inForce().find(({ settings }) => settings.name === name)
      const { tally } = yield* orNotFound(found, `there is no declaration ${name}`)
      return {
        messages: [...tally.samples.values()].reverse().map((sample) => {
          const row = rowOf(node, sample)
          const whole = { topic: sample.topic, payload: sample.start, retain: false }
          return { ...row, ...!row.truncated && decodedField(node.publish.hooks, whole, row.at), error: sample.error }
        })
      }
    }),
    trial: ({ payload }) => tryDraft(node, payload)
  }
}
