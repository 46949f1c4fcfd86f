// Counts the data of this node that other settings or quotas would delete. It reads only figures that are in memory.
// docs/reference/configuration.md lists the settings that can delete.
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import { inSlices, type Work } from "../../base/otp/inSlices.ts"
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import { formatDuration } from "../../base/std/Quantity.ts"
import { queuedBytesOf } from "../../broker/consumer/WaitingMessages.ts"
import { GroupQueue } from "../../broker/session/groups/GroupQueue.ts"
import { refusesWhenFull } from "../../broker/session/groups/Members.ts"
import { queueMemory } from "../../broker/session/memoryGuard.ts"
import { isLatestOnly, takesPart } from "../../broker/session/outgoing/LatestOnly.ts"
import { sizeOf } from "../../broker/session/outgoing/MemoryHolder.ts"
import type { Outgoing } from "../../broker/session/outgoing/Outgoing.ts"
import { endsSoonerWith } from "../../broker/session/persistentExpiry.ts"
import { historyLosses } from "../../broker/stream/historyLosses.ts"
import type { Stream } from "../../broker/stream/Stream.ts"
import { streamsOfTenant } from "../../broker/stream/StreamDirectory.ts"
import { leastCapacity } from "../../config/sections/queue.ts"
import { retainedFor } from "../../config/sections/retain.ts"
import { generationOf } from "../../config/sessionIds.ts"
import type { Settings, StreamSettings } from "../../config/Settings.ts"
import { zonedSettings } from "../../config/zonedSettings.ts"
import { covers } from "../../mqtt/topicRelations.ts"
import type { SettingsHost } from "../config/stored/SettingsHost.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { Cost } from "./schemas.ts"
import type { RecordChange } from "./Change.ts"

interface Amount {
  readonly messages: number
  readonly bytes: number
}

const costOf = (effect: Cost["effect"], of: Cost["of"], amounts: ReadonlyArray<Amount>, detail: string): Cost => ({
  effect,
  of,
  count: sumOf(amounts, ({ messages }) => messages),
  bytes: sumOf(amounts, ({ bytes }) => bytes),
  detail
})

export const lossesOfSettings = Effect.fnUntraced(function* (host: SettingsHost, next: Settings) {
  const needed = host.features.flatMap(({ costs }) => costs?.isNeeded(host.currentSettings) ? [costs] : [])
  const ofFeatures = yield* Effect.forEach(
    needed,
    ({ load }) => Effect.flatMap(Effect.promise(load), ({ costsOf }) => costsOf(host, next))
  )
  const ofCore = yield* inSlices(host.scheduler, function* () {
    return [
      ...yield* ofStreams(host, next),
      ...yield* ofQueues(host, next),
      ...yield* ofLatestOnly(host, next),
      ...yield* ofRetained(host, next)
    ]
  })
  return [...ofCore, ...ofFeatures.flat()]
})

// --- history ---------------------------------------------------------------------------------------------------------

/** `next` is undefined if the stream is removed. */
const ofStream = (
  { currentSettings, streams }: Parts<"currentSettings" | "streams">,
  stream: Stream,
  next: StreamSettings | undefined
): ReadonlyArray<Cost> => {
  const name = `of stream ${stream.shownName}`
  if (next === undefined) {
    // A stream without `max_age` keeps its messages until it is cleared.
    if ((stream.settings?.maxAgeMillis ?? Infinity) === Infinity) return []
    return [costOf("may_delete", "history_messages", [...stream.logs.values()], `${name} as they reach its max_age`)]
  }
  const losses = historyLosses(stream, next, currentSettings.node.workers, streams.parts.steadyNow())
  return losses === undefined ? [] : [
    costOf("deletes", "history_messages", losses.atOnce, name),
    costOf("may_delete", "history_messages", losses.soon, `${name} at the edge of the new limit`)
  ]
}

function* ofStreams(host: SettingsHost, next: Settings): Work<ReadonlyArray<Cost>> {
  const costs: Array<Cost> = []
  for (const stream of host.streams.withParts()) {
    const { name, tenant } = stream
    const declared = tenant === undefined ? next.streams : streamsOfTenant(next.streams, host.tenants, tenant)
    costs.push(...ofStream(host, stream, declared.find((one) => one.name === name)))
    yield 10
  }
  return costs
}

export const lossesOfQuota = (
  node: Parts<"currentSettings" | "streams">,
  { historyBytes, key }: NonNullable<RecordChange["tenant"]>
): ReadonlyArray<Cost> =>
  node.streams.ofTenants.of(key).flatMap((stream) => {
    const { settings } = stream
    return settings === undefined || historyBytes === 0
      ? []
      : ofStream(node, stream, { ...settings, maxBytes: Math.min(settings.maxBytes, historyBytes) })
  })

// --- queues ----------------------------------------------------------------------------------------------------------

/** For a feature: all that waits in the broker's own sessions of this zone, except in its kept queues. */
export const queueCost = (
  { sessions }: Parts<"sessions">,
  effect: Cost["effect"],
  zone: string,
  detail: string
): Cost =>
  costOf(
    effect,
    "queued_messages",
    [...sessions.ofBridgesAndRules()].filter(({ clientId, services }) =>
      services.zone === zone && !sessions.kept.isKept(zone, generationOf(clientId))
    )
      .map((session) => ({ messages: session.pending, bytes: queuedBytesOf(session) })),
    detail
  )

/** `owner` is the bridge or message rule that is removed, such as "bridge cloud". */
export const keptQueueCost = (node: Parts<"sessions">, zone: string, owner: string): Cost =>
  queueCost(node, "keeps", zone, `of ${owner} until it returns, or until you discard them`)

const noLimits: Amount = { messages: Infinity, bytes: Infinity }

/** The limits of a zone that the change lowers. */
const lowerLimits = (former: Settings["queue"], next: Settings["queue"]): Amount => {
  const ifLower = (limit: number, formerLimit: number) => limit < formerLimit ? limit : Infinity
  // An automatic capacity may have grown without a bound, and may stop growing at its least value.
  const capacity = next.capacity === former.capacity ? Infinity : leastCapacity(next)
  return { messages: ifLower(capacity, former.capacity || Infinity), bytes: ifLower(next.maxBytes, former.maxBytes) }
}

function* ofQueues(host: SettingsHost, next: Settings): Work<ReadonlyArray<Cost>> {
  const { currentSettings: former, groups, memory, scheduler, sessions } = host
  const byZone = new Map<string, { readonly limits: Amount; readonly settings: Settings }>()
  const zoneOf = (zone: string) =>
    getOrInsert(byZone, zone, () => {
      const settings = zonedSettings(next, zone)
      return { settings, limits: lowerLimits(zonedSettings(former, zone).queue, settings.queue) }
    })
  const isAbove = ({ bytes, messages }: Amount, limits = noLimits) => messages > limits.messages || bytes > limits.bytes
  const full: Array<Amount> = []
  const inMemory: Array<Amount> = []
  const ending = new Map<number, Array<Amount>>()
  if (next.session.persistentExpiryMillis < former.session.persistentExpiryMillis) {
    ending.set(next.session.persistentExpiryMillis, [])
  }
  for (const session of [...sessions.all()]) {
    yield 1
    const { limits, settings } = zoneOf(session.services.zone)
    const amount = { messages: session.pending, bytes: session.pending === 0 ? 0 : queuedBytesOf(session) }
    if (isAbove(amount, limits)) full.push(amount)
    if (session.isOfClient && endsSoonerWith(session, settings, scheduler.now)) {
      getOrInsert(ending, settings.session.persistentExpiryMillis, () => []).push(amount)
    }
    const { storedBytes, storedMessages } = session.storedLoad
    if (amount.messages > storedMessages) {
      inMemory.push({ messages: amount.messages - storedMessages, bytes: Math.max(0, amount.bytes - storedBytes) })
    }
  }
  for (const { subQueues: { bytes, size } } of refusesWhenFull(zoneOf("")) ? [] : [...groups.values()]) {
    if (isAbove({ messages: size, bytes }, zoneOf("").limits)) full.push({ messages: size, bytes })
    yield 1
  }
  const lowersLimits = [zoneOf(""), ...byZone.values()].some(({ limits }) => isAbove(noLimits, limits))
  const lowersMemory = queueMemory(next) < queueMemory(former)
  const mayDelete = (amounts: ReadonlyArray<Amount>, detail: string) =>
    costOf("may_delete", "queued_messages", amounts, detail)
  return [
    ...lowersLimits ? [mayDelete(full, "in queues above the new limit, or those that arrive there next")] : [],
    ...lowersMemory
      ? [mayDelete(memory.used > queueMemory(next) ? inMemory : [], "that are not on disk, to free memory")]
      : [],
    ...[...ending].flatMap(([millis, amounts]): ReadonlyArray<Cost> => {
      const condition = `whose clients stay away for another ${formatDuration(millis)}`
      return [
        { effect: "may_delete", of: "sessions", count: amounts.length, detail: condition },
        mayDelete(amounts, `in sessions ${condition}`)
      ]
    })
  ]
}

/** The topics of messages on disk are not known, so all of these count. */
function* ofLatestOnly({ currentSettings, groups, sessions }: SettingsHost, next: Settings): Work<ReadonlyArray<Cost>> {
  const added = next.queue.latestOnly.filter((one) => !currentSettings.queue.latestOnly.some((old) => covers(old, one)))
  if (added.length === 0) return []
  const amounts: Array<Amount> = []
  const count = (outgoing: Outgoing): number => {
    const inMemory = outgoing.queuedInMemory()
    const matching = inMemory.filter(({ message }) => isLatestOnly(added, message.topic))
    amounts.push(outgoing.onDisk, {
      messages: matching.length,
      bytes: sumOf(matching, ({ message }) => sizeOf(message))
    })
    return 1 + inMemory.length
  }
  for (const session of [...sessions.all()]) {
    const { outgoing, stored } = session.details
    if (outgoing === null && takesPart(session)) amounts.push({ messages: stored, bytes: queuedBytesOf(session) })
    yield outgoing !== null && takesPart(session) ? count(outgoing) : 1
  }
  const subQueues = [...groups.values()].flatMap((queue) => queue instanceof GroupQueue ? queue.subQueues.all : [])
  for (const { outgoing } of subQueues) yield count(outgoing)
  const detail = "at most, if a newer message of the same topic waits behind them (queue.latest_only)"
  return [costOf("may_delete", "queued_messages", amounts, detail)]
}

// --- retained messages -----------------------------------------------------------------------------------------------

function* ofRetained(host: SettingsHost, { retain }: Settings): Work<ReadonlyArray<Cost>> {
  const { currentSettings, retainer, scheduler } = host
  const before = currentSettings.retain
  if (retain.expiryMillis >= before.expiryMillis && isDeepStrictEqual(retain.expiryByTopic, before.expiryByTopic)) {
    return []
  }
  let count = 0
  for (const topic of retainer.topics()) {
    const message = retainer.get(topic)
    const millis = retainedFor(retain, topic)
    const isShorter = millis < retainedFor(before, topic)
    if (isShorter && message?.expiresAt === 0 && message.receivedAt + millis <= scheduler.now) count++
    yield 1
  }
  const detail = "that are older than their new expiry, at the next restart"
  return [{ effect: "may_delete", of: "retained_messages", count, detail }]
}
