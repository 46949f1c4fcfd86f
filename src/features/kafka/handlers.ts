// Shows the Kafka sources and their dead letters. It also tries these again or deletes them.
import { Effect } from "effect"
import { deletionOf, latestOf } from "../../manage/preview/asOf.ts"
import { changedNothing, commitChange, type Handlers, orNotFound } from "../../manage/server/Handlers.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { KafkaDeadLetters, KafkaSourcesApi, ListedKafkaSource } from "./api.ts"
import { KafkaSourcesService } from "./source/KafkaSourcesService.ts"
import { shownRecord } from "./source/shownRecord.ts"
import type { DeadLetter } from "./source/SourceLetters.ts"
import type { SourceStatus } from "./source/SourceStatus.ts"

const maxListed = 100

export const handlers: Handlers<
  typeof KafkaSourcesApi,
  Parts<"auditLog" | "currentSettings" | "extensions" | "journal" | "log">
> = (
  node
) => {
  const listed = () => (node.extensions.get(KafkaSourcesService)?.list() ?? []).map(rowOf)
  const sourceOf = (name: string) => orNotFound(node.extensions.get(KafkaSourcesService)?.get(name), noSource(name))
  const changed = (how: string, source: string, removed: number, left: number) =>
    Effect.as(
      commitChange(node, `dead letters of a Kafka source ${how} by the administrator`, { source, removed, left }),
      { removed, left }
    )
  return {
    list: () => Effect.sync(() => ({ sources: listed() })),
    show: ({ params: { name } }) => orNotFound(listed().find((one) => one.name === name), noSource(name)),
    deadLetters: ({ params, query }) =>
      Effect.map(sourceOf(params.name), ({ letters }) => {
        const skip = Math.max(0, query.skip ?? 0)
        const limit = Math.max(0, Math.min(query.limit ?? maxListed, maxListed))
        return { total: letters.count, dead_letters: letters.slice(skip, skip + limit).map(letterOf) }
      }),
    retry: Effect.fnUntraced(function* ({ params: { name } }) {
      const source = yield* sourceOf(name)
      return yield* changed("tried again", name, yield* source.retry, source.letters.count)
    }),
    discard: Effect.fnUntraced(function* ({ params: { name }, query }) {
      const { letters } = yield* sourceOf(name)
      const all = letters.slice(0, Infinity)
      const { isDryRun, mark: [until = Infinity], preview } = yield* deletionOf(node, query, latestOf(all))
      const count = all.filter(({ at }) => at <= until).length
      const counts = yield* isDryRun
        ? Effect.as(changedNothing, { removed: 0, left: all.length })
        : changed("deleted", name, letters.discard(until), letters.count)
      return {
        ...counts,
        preview: preview({ effect: "deletes", of: "dead_letters", count, detail: `of Kafka source ${name}` })
      }
    })
  }
}

const noSource = (name: string): string => `the settings have no Kafka source ${name}`

const letterOf = (
  { at, offset, partition, reason, record, topic }: DeadLetter
): KafkaDeadLetters["dead_letters"][number] => ({
  at,
  reason,
  topic,
  partition,
  offset,
  record: record === undefined ? null : shownRecord(record)
})

const rowOf = ({ tally, ...source }: SourceStatus): ListedKafkaSource => ({
  name: source.name,
  topic: source.topic,
  group: source.group,
  publish_filter: source.filter,
  node: source.node ?? null,
  state: source.state,
  reason: source.reason,
  last_error: source.lastError ?? null,
  lag: source.lag ?? null,
  partitions: source.partitions.map((one) => ({ ...one, lag: one.lag ?? null })),
  published: tally.published,
  unreceived: tally.unreceived,
  expired: tally.expired,
  per_second: Math.round(source.perSecond * 10) / 10,
  loops: tally.loops,
  missed: tally.missed,
  headers_left_out: tally.headersLeftOut,
  errors: tally.errors,
  dead_letters: source.deadLetters
})
