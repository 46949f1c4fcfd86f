// Finds comparisons of a message rule whose result is the same for every message. Pure.
import { matches, validateTopicFilter } from "../../mqtt/Topic.ts"
import { eventOf, isEventSource } from "../eventSources.ts"
import type { Kind } from "./fields.ts"
import { numericOf } from "./numbers.ts"
import type { Comparison } from "./Syntax.ts"
import { areEqual, jsonOf, type Value } from "./Value.ts"

/** What is known about one side of a comparison without a message. */
export interface Side {
  readonly kind: Kind
  readonly field: string | undefined
  /** Undefined: it is not a constant. */
  readonly value: Value | undefined
}

const eventsOf = (sources: ReadonlyArray<string>) => sources.filter(isEventSource).map(eventOf)

/** Returns a warning. */
export const comparisonWarning = (
  sign: Comparison,
  left: Side,
  right: Side,
  sources: ReadonlyArray<string>
): string | undefined => {
  if (sign === "=~") {
    if (typeof right.value !== "string") return undefined
    if (!validateTopicFilter(right.value)) return `${jsonOf(right.value)} is not a topic filter`
    return /^\^|\.\*|\$$|\/\*$/.test(right.value)
      ? "=~ takes a topic filter with + and #. Use regex_match for a regular expression"
      : undefined
  }
  const isOrder = sign !== "=" && sign !== "!="
  for (const { kind, value } of isOrder ? [left, right] : []) {
    if (value === null || kind === "list" || kind === "map") {
      return `${value === null ? "null" : `a ${kind}`} has no order, so ${sign} is never true`
    }
  }
  return withConstant(left, right.value, isOrder, sources) ?? withConstant(right, left.value, isOrder, sources)
}

const withConstant = (
  { field, kind }: Side,
  value: Value | undefined,
  isOrder: boolean,
  sources: ReadonlyArray<string>
): string | undefined => {
  if (value === undefined || value === null) return undefined
  const never = (why: string) => `${why}, so the comparison with ${jsonOf(value)} always has the same result`
  if (kind === "number" && numericOf(value) === undefined) return never("the other side is a number")
  if (kind === "boolean" && !areEqual(value, true) && !areEqual(value, false)) {
    return never("the other side is true or false")
  }
  if ((kind === "list" || kind === "map") && typeof value !== "object") return never(`the other side is a ${kind}`)
  if (isOrder) return undefined
  if (field === "qos" && ![0, 1, 2].some((qos) => areEqual(value, qos))) return never("qos is 0, 1 or 2")
  if (typeof value !== "string") return undefined
  const events = eventsOf(sources)
  if (field === "event") {
    const names = sources.map((source) =>
      isEventSource(source) ? eventOf(source)?.replace("_", ".") : "message.publish"
    )
    return names.includes(value) ? undefined : never(`event is ${[...new Set(names)].join(" or ")}`)
  }
  // The topic of a subscription is a filter.
  if (field !== "topic" || events.some((event) => event?.startsWith("session"))) return undefined
  if (/[+#]/.test(value)) return `a topic has no wildcards. Write topic =~ '${value}' to match a filter`
  const isOutside = sources.every((source) => !/^\$(?:events|bridges)\//.test(source) && !matches(source, value))
  return isOutside ? never("no filter after FROM matches this topic") : undefined
}

/** The reasons of EMQX for the end of a connection, and the words of this broker for them. */
const ofConnections: ReadonlyMap<string, string> = new Map([
  ["takenover", "conflict"],
  ["takeovered", "conflict"],
  ["discarded", "conflict"],
  ["kicked", "kick"],
  ["tcp_closed", "closed"],
  ["ssl_closed", "closed"]
])

const ofDeliveries: ReadonlyMap<string, string> = new Map([
  ["queue_full", "the queue is full"],
  ["qos0_msg", "QoS 0, and the client is away"]
])

const ofEmqxOnly = ["no_local", "expired", "receive_maximum_exceeded", "packet_identifier_inuse"]

/** Returns a warning if `word` is a reason that only EMQX gives for these sources. */
export const reasonWarning = (word: string, sources: ReadonlyArray<string>): string | undefined => {
  const events = eventsOf(sources)
  const isEnd = events.includes("client_disconnected") || sources.some((source) => source.startsWith("$SYS/"))
  const isDrop = events.some((event) => event?.endsWith("dropped"))
  const own = (isEnd ? ofConnections.get(word) : undefined) ?? (isDrop ? ofDeliveries.get(word) : undefined)
  if (own !== undefined) return `the reason '${word}' never occurs here. This broker says '${own}'`
  return isDrop && ofEmqxOnly.includes(word) ? `the reason '${word}' never occurs here` : undefined
}
