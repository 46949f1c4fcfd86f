// Finds the clients that are locked out, are denied their work, or keep reconnecting.
import { accessDenied, clientsLockedOut, localClientRefused, strangersRefused } from "../../access/alerts.ts"
import { isLoopback } from "../../base/platform/addresses.ts"
import { withoutPort } from "../../base/platform/hostPort.ts"
import { counted, someOf, truncated } from "../../base/std/text.ts"
import { clientLoop, clientsReconnecting, clientStuck, controlCharacter } from "../../broker/connection/alerts.ts"
import { clientKeyOf, shownClient } from "../../config/sessionIds.ts"
import { type Finding, thisNode } from "../../metrics/Alerts.ts"
import type { EventInfo } from "../../metrics/ClientEvents.ts"
import { briefRefusal, describeEvent, describeRefusal } from "../../metrics/describeEvent.ts"
import { escapedWord } from "../../mqtt/controlCharacters.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import type { Parts } from "../server/NodeParts.ts"
import { askWhoGotIn } from "./askWhoGotIn.ts"
import type { RecentEvent } from "./ClientTroubles.ts"

const manyRefusals = 3
const manyReconnects = 3
/** Two devices with one client id displace each other this often within five minutes. */
const manyConflicts = 5
/** The same from one address. */
const quickMillis = 30_000
const recentMillis = 5 * 60_000
const maxAddresses = 5
const shortestToken = 16
const maxOtherReasons = 3

const someNames = (names: ReadonlyArray<string>): string => someOf(names.map((name) => truncated(name, 64)))

/** Some devices send a token as their user name. A name is none if its user has a password. */
export const withoutToken = (info: EventInfo): EventInfo => {
  const { cause, userName = "" } = info
  const isName = userName.length < shortestToken || cause === "wrong_password"
  return isName ? info : { ...info, userName: truncated(userName, 4) }
}

/** The largest group comes first. */
const groupsOf = <A>(all: ReadonlyArray<A>, keyOf: (one: A) => string): ReadonlyArray<[string, ReadonlyArray<A>]> =>
  [...Map.groupBy(all, keyOf)].sort(([, one], [, other]) => other.length - one.length)

const earliest = (all: ReadonlyArray<{ readonly firstAt: number }>): number =>
  all.reduce((first, { firstAt }) => Math.min(first, firstAt), Infinity)

/** Gives an example for each of the most frequent causes. */
const reasonsOf = (all: ReadonlyArray<{ readonly info: EventInfo }>, describe: (info: EventInfo) => string): string => {
  const groups = groupsOf(all, ({ info }) => info.cause ?? info.reason ?? info.by ?? "")
  return groups.slice(0, maxOtherReasons).flatMap(([, [first, ...others]]) =>
    first === undefined ? [] : describe(first.info) + (others.length > 0 ? `, and ${others.length} like it` : "")
  ).join("; ")
}

function* ofRefusals(node: Parts<"clusteredNode" | "monitor" | "recorders" | "services">): Iterable<Finding> {
  const { lockouts, refused } = node.recorders.troubles
  const { now } = node.services.scheduler
  const locked = lockouts.lockedOut(now)
  askWhoGotIn(node, locked)
  if (locked.length > 0) {
    const names = someNames(locked.map(({ address, clientId }) => shownClient(clientId) || `one at ${address}`))
    yield {
      kind: clientsLockedOut,
      subject: thisNode,
      message: `${counted(locked.length, "client")} cannot connect: ${names}. Why: ${
        reasonsOf(locked, (info) => describeRefusal(withoutToken(info)))
      }`,
      count: locked.length,
      since: earliest(locked),
      clientId: locked[0]?.clientId || undefined
    }
  }
  const others = refused.recent(now).filter(({ address, clientId, info }) =>
    info.isLoggedIn !== true && !lockouts.wasLockedOut(clientId, address)
  )
  const last = others.at(-1)
  if (last === undefined || others.length < manyRefusals) return
  const addresses = someNames(groupsOf(others, ({ address }) => address).map(([address]) => address))
  yield {
    kind: strangersRefused,
    subject: thisNode,
    message: `The broker has refused ${counted(others.length, "connection")} within five minutes, from ${addresses}. ` +
      `Last reason: ${briefRefusal(withoutToken(last.info))}`,
    count: others.length,
    since: others[0]?.at
  }
}

/** One refusal counts, because a script tries only once. An operator who has set `access.anonymous` expects them. */
function* ofLocalRefusals(node: Parts<"nodeSettings" | "recorders" | "services">): Iterable<Finding> {
  const { originOf, settings } = node.nodeSettings.inForce.loaded
  if (settings.access.anonymous !== "nowhere" || originOf(["access", "anonymous"]) !== undefined) return
  const all = node.recorders.troubles.refused.recent(node.services.scheduler.now).filter(({ address, info }) =>
    info.cause === "no_user_name" && isLoopback(address)
  )
  if (all.length === 0) return
  const names = [...new Set(all.flatMap(({ clientId }) => shownClient(clientId) || []))]
  yield {
    kind: localClientRefused,
    subject: thisNode,
    message: `The broker has refused ${counted(all.length, "local connection")} without a user name${
      names.length === 0 ? "" : `: ${someNames(names)}`
    }. It has authentication, so local clients have to log in too.`,
    count: all.length,
    since: all[0]?.at,
    clientId: all.at(-1)?.clientId || undefined
  }
}

function* ofDenials(node: Parts<"recorders" | "services">): Iterable<Finding> {
  const denied = node.recorders.troubles.denials.current(node.services.scheduler.now)
  if (denied.length === 0) return
  const names = someNames(denied.map(({ clientId }) => shownClient(clientId)))
  const describe = (info: EventInfo) => describeEvent({ ...info, topic: someNames([info.topic ?? ""]) })
  yield {
    kind: accessDenied,
    subject: thisNode,
    message: `${counted(denied.length, "client")} cannot publish or subscribe: ${names}. Why: ${
      reasonsOf(denied, describe)
    }`,
    count: denied.length,
    since: earliest(denied),
    clientId: denied[0]?.clientId
  }
}

const described = (all: ReadonlyArray<RecentEvent>, what: string, rest = "") => {
  const last = all.at(-1)
  return {
    message: `${counted(all.length, "connection")} ${what}. Last reason: ${last && describeRefusal(last.info)}${rest}`,
    count: all.length,
    since: all[0]?.at,
    clientId: last?.clientId || undefined
  }
}

/** A sensor that wakes from deep sleep displaces its own connection too, but from one address and less often. */
const areTwins = (conflicts: ReadonlyArray<RecentEvent>): boolean =>
  conflicts.some(({ at }, index) => (conflicts[index + manyConflicts - 1]?.at ?? Infinity) - at < quickMillis) ||
  (conflicts.length >= manyConflicts && new Set(conflicts.map(({ info }) => withoutPort(info.peer ?? ""))).size > 1)

/** Has one finding for each client. A bad network neither follows a pattern nor ends connections that have just begun. */
export function* reconnectingClients(node: Parts<"recorders" | "services">): Iterable<Finding> {
  const lost = node.recorders.troubles.lost.recent(node.services.scheduler.now)
  const ended = lost.filter(({ clientId, info }) => info.event === "disconnected" && clientId !== "")
  for (const [subject, all] of groupsOf(ended, ({ clientId }) => shownClient(clientId))) {
    const isLoop = all.at(-1)?.info.advice !== undefined || areTwins(all.filter(({ info }) => info.isConflict))
    if (isLoop) yield { kind: clientLoop, subject, ...described(all, "lost") }
    else if (all.length >= manyReconnects) {
      const kind = all.every(({ info }) => info.isEarly === true) ? strangersRefused : clientsReconnecting
      yield { kind, subject, ...described(all, "lost") }
    }
  }
}

function* ofLostConnections(node: Parts<"recorders" | "services">): Iterable<Finding> {
  const all = [...reconnectingClients(node)]
  yield* all.filter(({ kind }) => kind === clientLoop)
  const names = all.filter(({ kind }) => kind === clientsReconnecting).map(({ subject }) => subject)
  if (names.length > 0) {
    const message = `${counted(names.length, "client")} lost several connections within five minutes: ${
      someNames(names)
    }.`
    yield { kind: clientsReconnecting, subject: thisNode, message, count: names.length }
  }
  const lost = node.recorders.troubles.lost.recent(node.services.scheduler.now)
  const stuck = lost.filter(({ clientId, info }) => info.event === "publish_denied" && clientId !== "")
  for (const [subject, events] of groupsOf(stuck, ({ clientId }) => shownClient(clientId))) {
    yield { kind: clientStuck, subject, ...described(events, "may be stuck") }
  }
}

/** Many devices may share one address, and each may have its own reason. The latest comes first. */
const otherReasons = (all: ReadonlyArray<RecentEvent>): string => {
  const [, ...others] = new Set(all.map(({ info }) => briefRefusal(info)).reverse())
  const more = others.length > maxOtherReasons ? `; and ${others.length - maxOtherReasons} more` : ""
  return others.length === 0 ? "" : `. Other reasons: ${others.slice(0, maxOtherReasons).join("; ")}${more}`
}

/** Has one finding for each of the addresses with the most refusals. */
export const refusedAddresses = (node: Parts<"recorders" | "services">): ReadonlyArray<Finding> => {
  const { lockouts, refused } = node.recorders.troubles
  const recent = refused.recent(node.services.scheduler.now)
  return groupsOf(recent, ({ address }) => address).slice(0, maxAddresses).map(([subject, all]) => ({
    kind: all.some(({ clientId, info }) => info.isLoggedIn === true || lockouts.wasLockedOut(clientId, subject))
      ? clientsLockedOut
      : strangersRefused,
    subject,
    ...described(all, "refused", otherReasons(all))
  }))
}

const maxWithControl = 100
/** A longer topic would not fit into a notification. */
const longestTyped = 200

const remedyFor = (topic: string): string => {
  if (topic.length > longestTyped) return "`emqttd ctl retained list` shows its whole topic."
  const word = `${topic.startsWith("-") ? "-- " : ""}${escapedWord(topic)}`
  return `Read it with \`emqttd ctl retained show ${word}\`, and delete it with \`emqttd ctl retained delete ${word}\`.`
}

/** Strict subscribers disconnect at such a message. A retained one would come again at each reconnect. */
function* ofControlCharacters({ currentSettings, services }: Parts<"currentSettings" | "services">): Iterable<Finding> {
  const { publish: { hooks: { lastWithControl: last } }, retainer, scheduler: { now } } = services
  const { refusesControl } = currentSettings.connection
  const finding = (one: NonNullable<typeof last>, what: string, remedy = ""): Finding => ({
    kind: controlCharacter,
    subject: `topic ${JSON.stringify(one.topic.slice(0, longestTyped))}`,
    clientId: clientKeyOf(one.publisher) || undefined,
    message: `${what} Its publisher is "${shownClient(one.publisher)}".${remedy}` +
      (refusesControl ? "" : " Set connection.refuse_control_characters = true."),
    since: one.receivedAt
  })
  const cutsOff = "It has a control character, at which strict subscribers disconnect."
  let left = maxWithControl
  for (const topic of retainer.topicsWithControl) {
    const message = retainer.get(topic)
    if (message === undefined) continue
    if (left-- === 0) break
    const withheld = "Its retained message has a control character, so subscribers do not get it."
    yield finding(message, refusesControl ? withheld : cutsOff, ` ${remedyFor(topic)}`)
  }
  if (last === undefined || now - last.receivedAt >= recentMillis || retainer.topicsWithControl.has(last.topic)) return
  yield finding(last, last.isRefused ? "The broker has refused a message to it for a control character." : cutsOff)
}

export const checks: ReadonlyArray<
  AlertCheck<Parts<"clusteredNode" | "currentSettings" | "monitor" | "nodeSettings" | "recorders" | "services">>
> = [
  { kinds: [clientsLockedOut, strangersRefused], find: ofRefusals },
  { kinds: [localClientRefused], find: ofLocalRefusals },
  { kinds: [accessDenied], find: ofDenials },
  { kinds: [clientLoop, clientsReconnecting, clientStuck], find: ofLostConnections },
  { kinds: [controlCharacter], find: ofControlCharacters }
]
