// The actions of the management API on the keys of the HTTP API. It answers when the change is on disk.
import { Effect } from "effect"
import { type ApiKey, hashSecret, isKeyName, makeSecret } from "../../access/keys/ApiKey.ts"
import type { ApiKeys } from "../../access/keys/ApiKeys.ts"
import { latestTime } from "../../access/latestTime.ts"
import type { AdminKeys } from "../../admin/AdminNode.ts"
import { Refused } from "../../manage/faults.ts"
import type { ListedKey, NewKey } from "../../admin/keysApi.ts"
import type { InSlices } from "../../manage/server/pageAnswer.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import type { Journal } from "../../store/Journal.ts"
import { awaitDisk } from "./awaitDisk.ts"
import { logChange } from "./logChange.ts"
import { checkCursor, makePage } from "../../manage/server/makePage.ts"

export interface AdminKeysParts {
  readonly keys: ApiKeys
  readonly inSlices: InSlices
  readonly journal: Journal
  readonly log: EventLog
  /** Returns the URL of the HTTP API for programs on this machine. */
  readonly url: () => string | undefined
}

export const adminKeys = ({ inSlices, journal, keys, log, url: urlOf }: AdminKeysParts): AdminKeys => ({
  list: (query) =>
    Effect.andThen(
      checkCursor(query),
      inSlices(() =>
        makePage(query, {
          entries: keys.all(),
          nameOf: ({ name }) => name,
          matches: () => true,
          rowOf: (key) => listed(key, !keys.isStored(key.name))
        })
      )
    ),
  add: (wanted) =>
    Effect.gen(function* () {
      const fault = faultOf(keys, wanted)
      if (fault !== undefined) return yield* new Refused({ message: fault })
      const { milliseconds = null, name, role = "administrator", topics = [] } = wanted
      const secret = makeSecret()
      const since = Date.now()
      const expiresAt = milliseconds === null ? null : since + milliseconds
      const key: ApiKey = { name, secretHash: hashSecret(secret), role, topics, since, expiresAt }
      const { batch } = keys.put(key)
      yield* logChange(log, "API key added", { key: name, role })
      yield* awaitDisk(journal, batch)
      const url = urlOf()
      return { key: listed(key, false), secret, ...(url === undefined ? {} : { url }) }
    }),
  remove: (name) =>
    Effect.suspend(() => {
      const removed = keys.remove(name)
      if (removed === undefined) return Effect.succeed(false)
      return logChange(log, "API key removed", { key: name }).pipe(
        Effect.andThen(awaitDisk(journal, removed.batch)),
        Effect.as(true)
      )
    })
})

const faultOf = (keys: ApiKeys, { milliseconds, name, role, topics = [] }: NewKey): string | undefined => {
  if (!isKeyName(name)) return "the name of a key has 1 to 64 letters, digits and . _ @ -"
  if (keys.find(name) !== undefined) return `there is a key ${name} already`
  if (keys.isFull) return "there are 10,000 keys already"
  if (topics.length > 0 && role !== "publisher") return "only a key with the role publisher can have topics"
  if (topics.length > 100) return "a key has at most 100 topic filters"
  if (topics.some((topic) => !validateTopicFilter(topic))) return "a topic filter of the key is not valid"
  if (typeof milliseconds === "number" && milliseconds <= 0) return "the lifetime of a key must be above 0"
  if (Date.now() + (milliseconds ?? 0) > latestTime) return "a key must expire by the year 9999, or never"
  return undefined
}

const listed = ({ expiresAt, name, role, since, topics }: ApiKey, isFromFile: boolean): ListedKey => ({
  name,
  role,
  topics,
  since,
  expires_at: expiresAt,
  from: isFromFile ? "file" : "store"
})
