// Says what other settings would do to this node, as in "closes listener ws, disconnects 12 clients". A dry run
// responds with this, and so does a change. It changes nothing.
import { Effect, Equal } from "effect"
import { inSlices, type Work } from "../../../base/otp/inSlices.ts"
import { hostPort } from "../../../base/platform/hostPort.ts"
import { getOrInsert, sumOf } from "../../../base/std/collections.ts"
import { bytesText, counted } from "../../../base/std/text.ts"
import { queuedBytesOf } from "../../../broker/consumer/WaitingMessages.ts"
import { queueMemory } from "../../../broker/session/memoryGuard.ts"
import { keptAt } from "../../../broker/stream/log/StreamLog.ts"
import { declarationsOf, sectionsOf } from "../../../config/Catalog.ts"
import { changedForRestart } from "../../../config/changedSettings.ts"
import { httpTable } from "../../../config/httpListeners.ts"
import { leastCapacity } from "../../../config/sections/queue.ts"
import type { ListenerSettings, Settings } from "../../../config/Settings.ts"
import { valueAt } from "../../../config/SettingsSource.ts"
import { isLive, type Named, type Section } from "../../../config/table.ts"
import { zonedSettings } from "../../../config/zonedSettings.ts"
import type { Foreseen } from "../../node/api.ts"
import type { SettingsHost } from "./SettingsHost.ts"

interface Losses {
  /** Says which data of a feature the settings `next` would delete on this node. */
  readonly foreseeLosses: (host: SettingsHost, next: Settings) => Iterable<string>
}

declare module "../../../config/SettingsDeclaration.ts" {
  interface SettingsDeclaration {
    /** Its `isNeeded` gets the settings in force. */
    readonly losses?: LazyCode<Losses>
  }
}

const clients = (count: number): string => counted(count, "client")

const addressOf = ({ address, port }: Pick<ListenerSettings, "address" | "port">): string =>
  address.startsWith("unix:") ? address : hostPort(address, port)

export const foreseeEffects = Effect.fnUntraced(function* (host: SettingsHost, given: Settings) {
  const former = host.currentSettings
  const next = { ...given, node: { ...given.node, name: former.node.name } }
  const closing = host.listeners.list().filter(({ name, status }) =>
    status === "running" && !next.listeners.some((one) => one.name === name && one.enabled)
  )
  const revoked = yield* host.countRevoked(next)
  const needed = declarationsOf(former).flatMap(({ losses }) => losses?.isNeeded(former) ? [losses] : [])
  const ofFeatures = yield* Effect.forEach(needed, ({ load }) => Effect.promise(load))
  const effects = [
    ...closing.map(({ connections, name }) => `closes listener ${name}, disconnects ${clients(connections)}`),
    ...ofListeners("listener", former.listeners, next.listeners),
    ...ofHttp(former, next),
    ...sectionsOf(next).flatMap(([table, section]) =>
      table === "listeners" || table === "http_listeners" ? [] : ofTable(table, section, former[table], next[table])
    ),
    ...(revoked === 0 ? [] : [`disconnects ${clients(revoked)} that may not connect any more`]),
    ...yield* inSlices(host.services.scheduler, () => foreseeLosses(host, next, ofFeatures))
  ]
  return {
    effects,
    closes: closing.map(({ name }) => name),
    disconnects: revoked + sumOf(closing, ({ connections }) => connections),
    need_restart: changedForRestart(host.services.settings, next)
  } satisfies Foreseen
})

type Listening = Pick<ListenerSettings, "address" | "enabled" | "name" | "port">

function* ofListeners(noun: string, former: ReadonlyArray<Listening>, next: ReadonlyArray<Listening>) {
  for (const one of next.filter(({ enabled }) => enabled)) {
    const before = former.find(({ enabled, name }) => enabled && name === one.name)
    if (before === undefined) yield `opens ${noun} ${one.name} on ${addressOf(one)}`
    else if (addressOf(before) !== addressOf(one)) yield `moves ${noun} ${one.name} to ${addressOf(one)}`
    else if (!Equal.equals(before, one)) yield `changes ${noun} ${one.name}`
  }
}

/** Only the first worker of a node listens for HTTP. */
function* ofHttp(former: Settings, next: Settings) {
  if (next.node.worker > 1) return
  const listenersOf = ({ http: { address, enabled, port }, http_listeners }: Settings): ReadonlyArray<Listening> => [
    { name: "http", address, enabled, port },
    ...http_listeners.map((one) => ({ ...one, name: httpTable(one) }))
  ]
  const [before, after] = [listenersOf(former), listenersOf(next)]
  for (const { enabled, name } of before) {
    if (enabled && !after.some((one) => one.name === name && one.enabled)) yield `closes HTTP listener ${name}`
  }
  yield* ofListeners("HTTP listener", before, after)
}

const ofTable = (table: string, section: Section, former: object, next: object): ReadonlyArray<string> => {
  if (Array.isArray(former) && Array.isArray(next)) return [...ofNamedTables(table, former, next)]
  return Object.entries(section.fields)
    .filter(([name, one]) => isLive(section, one) && !Equal.equals(valueAt(former, [name]), valueAt(next, [name])))
    .map(([, { key }]) => `changes ${table}.${key}`)
}

function* ofNamedTables(table: string, former: ReadonlyArray<Named<object>>, next: ReadonlyArray<Named<object>>) {
  // "message_rules" becomes "message rule".
  const noun = table.replaceAll("_", " ").replace(/(?<=ch)es$|s$/, "")
  for (const { name } of former) if (!next.some((one) => one.name === name)) yield `removes ${noun} ${name}`
  for (const one of next) {
    const before = former.find(({ name }) => name === one.name)
    if (!Equal.equals(before, one)) yield `${before === undefined ? "adds" : "changes"} ${noun} ${one.name}`
  }
}

interface Amount {
  readonly messages: number
  readonly bytes: number
}

/** Returns no line if there is no message. */
export const lineOf = (amounts: ReadonlyArray<Amount>, line: (amount: string) => string): ReadonlyArray<string> => {
  const sum = (field: keyof Amount) => sumOf(amounts, (one) => one[field])
  return sum("messages") === 0 ? [] : [line(`${counted(sum("messages"), "message")} (${bytesText(sum("bytes"))})`)]
}

/** Says which data of this node other settings would delete, and how much. It reads only figures that are in memory. */
function* foreseeLosses(
  host: SettingsHost,
  next: Settings,
  ofFeatures: ReadonlyArray<Losses>
): Work<ReadonlyArray<string>> {
  return [
    ...ofStreams(host, next),
    ...ofFeatures.flatMap((one) => [...one.foreseeLosses(host, next)]),
    ...yield* ofQueues(host, next),
    ...yield* ofRetained(host, next)
  ]
}

function* ofStreams({ services: { streams } }: SettingsHost, next: Settings) {
  for (const { bytes, logs, name, settings: before } of streams.all()) {
    const after = next.streams.find((one) => one.name === name)
    const ofTenants = streams.ofTenants.bytesOfParts(name)
    if (before?.isPerTenant === true && ofTenants > 0) {
      const history = `the history of tenants (${bytesText(ofTenants)}) in stream ${name}`
      if (after?.isPerTenant !== true) yield `${history} is deleted as it reaches max_age`
      else if (after.maxBytes < before.maxBytes || after.maxAgeMillis < before.maxAgeMillis) {
        yield `may delete a part of ${history}`
      }
    }
    if (after === undefined) {
      if (before === undefined) continue
      const fate = before.maxAgeMillis === Infinity ? "stay until you clear it" : "are deleted as they reach max_age"
      yield* lineOf([...logs.values()], (amount) => `the ${amount} of stream ${name} ${fate}`)
      continue
    }
    const isLower = (limit: "maxAgeMillis" | "maxBytes") => after[limit] < (before?.[limit] ?? Infinity)
    const oldestAllowed = isLower("maxAgeMillis") ? streams.parts.steadyNow() - after.maxAgeMillis : -Infinity
    // A stream keeps up to a sixteenth of its limit free for new messages.
    let excess = isLower("maxBytes") ? bytes - after.maxBytes / Math.max(1, next.node.workers) * 15 / 16 : 0
    const spans = [...logs.values()].flatMap(({ head, headSpan, segments }) => [
      ...segments.map((one) => ({ ...one, messages: one.blocks === 0 ? 0 : one.end - one.first })),
      { ...headSpan, messages: head.count }
    ])
    const deleted = spans.sort((one, other) => keptAt(one) - keptAt(other)).filter((span) => {
      const goes = excess > 0 || span.firstTime - span.behind < oldestAllowed
      excess -= span.bytes
      return goes && span.messages > 0
    })
    const isExact = deleted.every((span) => keptAt(span) < oldestAllowed)
    yield* lineOf(deleted, (amount) => `deletes ${isExact ? "" : "up to "}${amount} of stream ${name}`)
  }
}

/** What waits in each of the broker's own sessions of this zone. */
export const queuedIn = ({ sessions }: SettingsHost, zone: string): ReadonlyArray<Amount> =>
  [...sessions.ofBridgesAndRules()].filter(({ services }) => services.zone === zone)
    .map((session) => ({ messages: session.pending, bytes: queuedBytesOf(session) }))

export const removedQueue = (host: SettingsHost, zone: string, owner: string): ReadonlyArray<string> =>
  lineOf(queuedIn(host, zone), (amount) => `keeps ${amount} of ${owner} until it returns, or until you discard them`)

function* ofQueues(host: SettingsHost, next: Settings): Work<ReadonlyArray<string>> {
  const { currentSettings: former, services: { memory }, sessions } = host
  const lowerLimits = (zone: string): Amount => {
    const [before, after] = [zonedSettings(former, zone).queue, zonedSettings(next, zone).queue]
    const ifLower = (limit: number, formerLimit: number) => limit < formerLimit ? limit : Infinity
    // An automatic capacity may have grown without a bound, and may stop growing at its least value.
    const capacity = after.capacity === before.capacity ? Infinity : leastCapacity(after)
    return { messages: ifLower(capacity, before.capacity || Infinity), bytes: ifLower(after.maxBytes, before.maxBytes) }
  }
  const byZone = new Map<string, Amount>()
  const full: Array<Amount> = []
  for (const session of [...sessions.all()]) {
    yield 1
    const { pending: messages, services: { zone } } = session
    if (messages === 0) continue
    const limit = getOrInsert(byZone, zone, lowerLimits)
    const bytes = queuedBytesOf(session)
    if (messages > limit.messages || bytes > limit.bytes) full.push({ messages, bytes })
  }
  const excess = queueMemory(next) < queueMemory(former) ? memory.used - queueMemory(next) : 0
  return [
    ...lineOf(
      full,
      (amount) =>
        `leaves ${counted(full.length, "queue")} with ${amount} above the limit, so further messages can cause drops`
    ),
    ...(excess > 0
      ? [`frees at least ${bytesText(excess)} of queues, and deletes the messages that cannot stay on disk`]
      : [])
  ]
}

function* ofRetained({ currentSettings, services }: SettingsHost, { retain }: Settings): Work<ReadonlyArray<string>> {
  if (retain.expiryMillis >= currentSettings.retain.expiryMillis) return []
  const { retainer, scheduler } = services
  let count = 0
  for (const topic of retainer.topics()) {
    const message = retainer.get(topic)
    if (message?.expiresAt === 0 && message.receivedAt + retain.expiryMillis <= scheduler.now) count++
    yield 1
  }
  return count === 0 ? [] : [`deletes at least ${counted(count, "retained message")} at the next restart`]
}
