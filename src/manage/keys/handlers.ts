// Lists, makes and deletes the keys of the HTTP API.
import { Effect } from "effect"
import { type ApiKey, hashSecret, isKeyName, makeSecret } from "../../access/keys/ApiKey.ts"
import { latestTime } from "../../access/latestTime.ts"
import { isDotName } from "../../base/platform/isDotName.ts"
import { firstPlaceholder } from "../../config/TopicTemplate.ts"
import { hasMoreBytes, validateTopicFilter } from "../../mqtt/Topic.ts"
import { refuse } from "../errors.ts"
import type { PreviewQuery } from "../preview/schemas.ts"
import { lockOutsOfKey } from "../preview/lockOuts.ts"
import { previewOf } from "../preview/Preview.ts"
import { previewed } from "../preview/previewChange.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { ownScope, type Scope, scopeOf, tenantField } from "../Scope.ts"
import {
  awaitDisk,
  changedNothing,
  commitChange,
  type Handlers,
  orNotFound,
  requireWritable
} from "../server/Handlers.ts"
import { localUrl } from "../server/localUrl.ts"
import type { Parts } from "../server/NodeParts.ts"
import { pageResponse } from "../server/pageResponse.ts"
import { shareCheck } from "../server/shareCheck.ts"
import type { KeysApi, ListedKey, NewKey } from "./api.ts"
import { creatorsOf, removeKeysOf, shownCreators } from "./creators.ts"

type Needs = Parts<
  | "auditLog"
  | "budget"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "httpAddresses"
  | "journal"
  | "log"
  | "scheduler"
>

export const handlers: Handlers<typeof KeysApi, Needs> = (node) => {
  const { keys } = node.builtIn
  const remove = Effect.fnUntraced(function* (given: string, query: PreviewQuery) {
    yield* requireWritable(node)
    const scope = yield* ownScope
    const name = scope.qualified(given)
    const noKey = `there is no key ${given} in the store`
    yield* orNotFound(keys.isStored(name) && scope.includes(keys.find(name)?.tenant) || undefined, noKey)
    const preview = previewOf([], { lock_outs: lockOutsOfKey(yield* CurrentPrincipal, name) })
    return yield* previewed(
      query,
      preview,
      Effect.gen(function* () {
        const { batch } = yield* orNotFound(keys.remove(name), noKey)
        yield* commitChange(node, "API key removed", { key: name }, batch)
      })
    )
  })
  return {
    list: Effect.fnUntraced(function* ({ query }) {
      const scope = yield* scopeOf(node, query)
      return yield* pageResponse(node, "keys", query, () => ({
        entries: keys.all(),
        nameOf: ({ name }) => name,
        matches: (key) =>
          scope.includes(key.tenant) &&
          (query.created_by === undefined || shownCreators(scope, key).includes(query.created_by)),
        rowOf: (key) => listed(scope, key, !keys.isStored(key.name))
      }))
    }),
    add: Effect.fnUntraced(function* ({ payload: wanted }) {
      yield* requireWritable(node)
      const scope = yield* scopeOf(node, wanted)
      const error = errorOf({ ...wanted, name: scope.unqualified(wanted.name) })
      if (error !== undefined) return yield* refuse(error)
      const { milliseconds = null, role = "administrator", topics = [] } = wanted
      const [name, tenant] = [scope.qualified(wanted.name), scope.tenant]
      const secret = makeSecret()
      const since = Date.now()
      const expiresAt = milliseconds === null ? null : since + milliseconds
      const principal = yield* CurrentPrincipal
      const parent = () => keys.find(principal.keyName ?? "")
      const key: ApiKey = {
        name,
        ...tenant && { tenant },
        secretHash: hashSecret(secret),
        role,
        topics,
        since,
        expiresAt,
        creators: creatorsOf(principal, parent())
      }
      const refusalOf = yield* shareCheck(node)
      // The request may have waited while its creator was deleted with all keys.
      const account = /^account (.+)/.exec(principal.name)?.[1]
      const isGone = account === undefined
        ? principal.keyName !== undefined && parent() === undefined
        : node.builtIn.accounts.find(account) === undefined
      if (isGone) return yield* refuse(`${principal.name} was deleted`)
      // The key of a removed tenant of that name gives way.
      const former = keys.find(name)
      if (former !== undefined && former.tenant === tenant) return yield* refuse(`there is a key ${name} already`)
      const refusal = refusalOf(tenant, [keys, [key]])
      if (refusal !== undefined) return yield* refusal
      const { batch } = keys.put(key)
      yield* commitChange(node, "API key added", { key: name, role }, batch)
      const url = scope.isConfined ? undefined : localUrl(node.httpAddresses, node.currentSettings.http)
      return { key: listed(scope, key, false), secret, ...(url === undefined ? {} : { url }) }
    }),
    remove: ({ params, query }) => remove(params.name, query),
    removeByQuery: ({ query }) => remove(query.name, query),
    removeByCreator: Effect.fnUntraced(function* ({ params: { creator } }) {
      yield* requireWritable(node)
      const deleted = yield* removeKeysOf(node, yield* ownScope, creator)
      yield* deleted.length === 0 ? changedNothing : awaitDisk(node)
      return { deleted }
    })
  }
}

const errorOf = ({ milliseconds, name, role, topics = [] }: NewKey): string | undefined => {
  if (!isKeyName(name)) return "the name of a key has 1 to 64 letters a-z, digits and . _ @ -"
  if (isDotName(name)) return `the name of a key cannot be "." or ".."`
  if (topics.length > 0 && role !== "publisher") return "only a key with the role publisher can have topics"
  if (topics.length > 100) return "a key has at most 100 topic filters"
  if (topics.some((topic) => hasMoreBytes(topic, 1_024))) return "a topic filter of a key has at most 1,024 bytes"
  if (topics.some((topic) => !validateTopicFilter(topic))) return "a topic filter of the key is not valid"
  if (topics.some(firstPlaceholder)) return "the topics of a key cannot have placeholders, such as %u or ${username}"
  if (typeof milliseconds === "number" && milliseconds <= 0) return "the lifetime of a key must be above 0"
  if (Date.now() + (milliseconds ?? 0) > latestTime) return "a key must expire by the year 9999, or never"
  return undefined
}

const listed = (scope: Scope, key: ApiKey, isFromFile: boolean): ListedKey => ({
  name: key.name,
  ...tenantField(key.tenant),
  role: key.role,
  topics: key.topics,
  since: key.since,
  expires_at: key.expiresAt,
  ...key.creators && { created_by: shownCreators(scope, key) },
  from: isFromFile ? "file" : "store"
})
