// Writes each result as a record to Apache Kafka.
import { Effect, Result } from "effect"
import { catching } from "../../../base/std/errors.ts"
import {
  type Envelope,
  type OpenSink,
  parseTemplate,
  SinkFailed,
  type SinkRefusal,
  Unfit,
  wrongSetting
} from "../../messageRules/index.ts"
import { openKafka } from "../client/KafkaClient.ts"
import { isAvailable } from "../client/recordBatch.ts"
import { kafkaTarget } from "../settings/kafkaTarget.ts"
import { asSinkFailed, Producer, type WriteOutcome } from "./Producer.ts"
import { RecordPaths } from "./RecordPaths.ts"
import { type Outgoing, parseTemplates, recordsOf } from "./recordsOf.ts"
import { TopicAccess } from "./TopicAccess.ts"

/** `formed` has the record of each result, or the reason why it has none. A loop has neither. */
const outcome = (
  table: string,
  formed: ReadonlyArray<Outgoing | string | undefined>,
  delivery: WriteOutcome
): SinkFailed => {
  const [refused, left] = [new Map<number, SinkRefusal>(), new Set<number>()]
  formed.forEach((one, index) => {
    if (one === undefined) return
    const refusal = typeof one === "string" ? one : delivery.refused.get(one)
    if (refusal !== undefined) refused.set(index, refusal)
    else if (typeof one !== "string" && delivery.left.has(one)) left.add(index)
  })
  if (delivery.failure === undefined) {
    return new SinkFailed({ kind: "data", message: `${table}: some records are refused`, refused })
  }
  const { kind, message, response } = delivery.failure
  return new SinkFailed({ kind: kind === "data" ? "setting" : kind, message, response, refused, left })
}

export const openSink: OpenSink = Effect.fnUntraced(function* (settings, host) {
  const table = `sinks.${settings.name}`
  if (settings.key.includes("${")) {
    return yield* wrongSetting(`${table}.key is the private key for TLS. The key of a record is record_key`)
  }
  const target = yield* Effect.mapError(Effect.fromResult(kafkaTarget(table, settings)), wrongSetting)
  const templates = yield* Effect.mapError(
    Effect.fromResult(parseTemplates(settings)),
    ({ message }) => wrongSetting(`${table}.${message}`)
  )
  if (!isAvailable(settings.compression)) {
    return yield* wrongSetting(`${table}.compression: "${settings.compression}" needs Node.js 22.15 or later`)
  }
  const client = yield* openKafka(target)
  const access = new TopicAccess(client, templates.topic, settings.timeoutMillis)
  return {
    probe: Effect.mapError(access.probe(), (failure) => asSinkFailed(settings.name, failure)),
    writer: (template, statement) =>
      Result.map(parseTemplate(template), (value) => {
        const { recordOf, topicFor, ...parts } = recordsOf(templates, template === "" ? undefined : value, statement)
        const producer = new Producer(client, access, settings)
        const paths = new RecordPaths(client, topicFor, host)
        const form = (result: Envelope): Outgoing | string => {
          const record = catching(Unfit, () => recordOf(result, paths.textOf))
          return record instanceof Unfit ? `${table}: ${record.message}` : record
        }
        return {
          ...parts,
          isSerial: true,
          adviceIfAllRefused: "check the templates of the sink and the settings of its topic",
          isLoop: paths.isLoop,
          write: Effect.fnUntraced(function* (results) {
            yield* Effect.mapError(paths.prepare(settings.timeoutMillis), (one) => asSinkFailed(settings.name, one))
            const formed = results.map((result) => paths.isLoop(result) ? undefined : form(result))
            const delivery = yield* producer.write(formed.filter((one) => typeof one === "object"))
            const isWritten = delivery.left.size === 0 && delivery.refused.size === 0
            if (!isWritten || formed.some((one) => typeof one === "string")) {
              return yield* outcome(table, formed, delivery)
            }
          })
        }
      })
  }
})
