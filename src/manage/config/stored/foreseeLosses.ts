// Says which data of this node other settings would delete, and how much. It reads only figures that are in memory.
import { Equal } from "effect"
import { bridgeZone, ruleZone } from "../../../config/sessionIds.ts"
import type { Settings } from "../../../config/Settings.ts"
import { zonedSettings } from "../../../config/zonedSettings.ts"
import { queuedBytesOf } from "../../../consumer/WaitingMessages.ts"
import type { Work } from "../../../otp/inSlices.ts"
import { queueMemory } from "../../../session/memoryGuard.ts"
import { getOrInsert, sumOf } from "../../../std/collections.ts"
import { bytesText, counted } from "../../../std/text.ts"
import { keptAt } from "../../../stream/log/StreamLog.ts"
import type { SettingsHost } from "./SettingsHost.ts"

interface Amount {
  readonly messages: number
  readonly bytes: number
}

/** Returns no line if there is no message. */
const lineOf = (amounts: ReadonlyArray<Amount>, line: (amount: string) => string): ReadonlyArray<string> => {
  const sum = (field: keyof Amount) => sumOf(amounts, (one) => one[field])
  return sum("messages") === 0 ? [] : [line(`${counted(sum("messages"), "message")} (${bytesText(sum("bytes"))})`)]
}

export function* foreseeLosses(host: SettingsHost, next: Settings): Work<ReadonlyArray<string>> {
  return [
    ...ofStreams(host, next),
    ...ofBridgesAndRules(host, next),
    ...yield* ofQueues(host, next),
    ...yield* ofRetained(host, next)
  ]
}

function* ofStreams({ services: { streams } }: SettingsHost, next: Settings) {
  for (const { bytes, logs, name, settings: before } of streams.all()) {
    const after = next.streams.find((one) => one.name === name)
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

function* ofBridgesAndRules({ currentSettings: former, messageRules, sessions }: SettingsHost, next: Settings) {
  const queued = (zone: string) =>
    [...sessions.ofBridgesAndRules()].filter(({ services }) => services.zone === zone)
      .map((session) => ({ messages: session.owed, bytes: queuedBytesOf(session) }))
  const removed = (zone: string, owner: string) =>
    lineOf(queued(zone), (amount) => `deletes ${amount} in the queue of ${owner} after 7 days, unless it returns`)
  for (const { name, topics } of former.bridges) {
    const after = next.bridges.find((one) => one.name === name)
    if (after === undefined) yield* removed(bridgeZone(name), `bridge ${name}`)
    else if (topics.some((one) => one.direction !== "in" && !after.topics.some(Equal.equals(one)))) {
      yield* lineOf(
        queued(bridgeZone(name)),
        (amount) =>
          `deletes up to ${amount} in the queue of bridge ${name}, if they match no topic or exceed its max_age`
      )
    }
  }
  for (const { name, setAsideBytes, setAsideMessages } of former.message_rules) {
    const after = next.message_rules.find((one) => one.name === name)
    if (after === undefined) yield* removed(ruleZone(name), `message rule ${name}`)
    else if (after.setAsideMessages < setAsideMessages || after.setAsideBytes < setAsideBytes) {
      const count = messageRules.current?.deadLetters.count(name) ?? 0
      const most = after.setAsideBytes < setAsideBytes ? count : count - after.setAsideMessages
      if (most > 0) {
        yield `deletes up to ${counted(most, "dead letter")} of message rule ${name} when the next one comes`
      }
    }
  }
}

function* ofQueues(host: SettingsHost, next: Settings): Work<ReadonlyArray<string>> {
  const { currentSettings: former, services: { memory }, sessions } = host
  const lowerLimits = (zone: string): Amount => {
    const [before, after] = [zonedSettings(former, zone).queue, zonedSettings(next, zone).queue]
    const ifLower = (limit: "capacity" | "maxBytes") => after[limit] < before[limit] ? after[limit] : Infinity
    return { messages: ifLower("capacity"), bytes: ifLower("maxBytes") }
  }
  const byZone = new Map<string, Amount>()
  const full: Array<Amount> = []
  for (const session of [...sessions.all()]) {
    yield 1
    const { owed: messages, services: { zone } } = session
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
