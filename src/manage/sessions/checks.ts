// Finds the longest queues of sessions and shared groups, those that will expire soon, and those that removed bridges
// and message rules have left.
import { sumOf } from "../../base/std/collections.ts"
import { counted } from "../../base/std/text.ts"
import {
  abandonedQueue,
  jobStuck,
  keptQueue,
  longQueue,
  sessionExpiring,
  subscriptionWithheld
} from "../../broker/session/alerts.ts"
import { deletionOf, type ExpiringSession, expiryOf } from "../../broker/session/doubt/sessionEnd.ts"
import type { QueueStatus } from "../../broker/session/groups/Groups.ts"
import { isSession } from "../../broker/session/groups/Members.ts"
import type { Session } from "../../broker/session/Session.ts"
import { clientKeyOf, queueNameOf, shownClient } from "../../config/sessionIds.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import type { Parts } from "../server/NodeParts.ts"
import { findWithheld } from "./findWithheld.ts"

const dayMillis = 86_400_000
const weekMillis = 7 * dayMillis
const abandonedMillis = weekMillis
const longMessages = 500
const maxLongest = 5

type FoundQueue = Finding & { readonly count: number }

/** Keeps the longest queues of a kind. An alert goes on while its queue is long, also if others have become longer. */
class LongestQueues {
  private readonly alerted: ReadonlySet<string>
  private readonly lasting: Array<FoundQueue> = []
  private longest: ReadonlyArray<FoundQueue> = []
  private readonly kind: AlertKind

  constructor({ services: { log } }: Parts<"services">, kind: AlertKind) {
    this.kind = kind
    this.alerted = new Set(log.alerts.active.flatMap((alert) => alert.kind === kind ? [alert.subject] : []))
  }

  get all(): ReadonlyArray<Finding> {
    return [...new Set([...this.lasting, ...this.longest])]
  }

  add(subject: string, count: number, rest: () => Pick<Finding, "clientId" | "message">): void {
    const lasts = this.alerted.has(subject)
    if (!lasts && count <= (this.longest[maxLongest - 1]?.count ?? 0)) return
    const found = { kind: this.kind, subject, count, ...rest() }
    if (lasts) this.lasting.push(found)
    this.longest = [...this.longest, found].sort((one, other) => other.count - one.count).slice(0, maxLongest)
  }
}

function* ofKept({ sessions }: Parts<"sessions">): Iterable<Finding> {
  for (const [subject, parts] of Map.groupBy(sessions.kept.waiting, queueNameOf)) {
    const count = sumOf(parts, ({ pending }) => pending)
    const message = `The broker keeps ${counted(count, "message")} that it had not sent before the removal.`
    yield { kind: keptQueue, subject, message, count }
  }
}

/** The warning comes a week before the expiry. A session that has less than two weeks gets it after half of its time. */
const expiresSoon = (session: ExpiringSession): boolean =>
  session.expiresAt < Infinity && deletionOf(session) > session.services.scheduler.now &&
  expiryOf(session) - session.services.scheduler.now < Math.min(weekMillis, session.expiryMillis / 2)

const timeLeft = (session: ExpiringSession): string => {
  const minutes = Math.max(1, Math.round((deletionOf(session) - session.services.scheduler.now) / 60_000))
  if (minutes < 120) return counted(minutes, "minute")
  return minutes < 2_880 ? counted(Math.round(minutes / 60), "hour") : counted(Math.round(minutes / 1_440), "day")
}

const noteExpiring = (expiring: LongestQueues, session: Session): void => {
  if (session.pending === 0 || !expiresSoon(session)) return
  const count = session.pending - (session.lazyOutgoing?.queue.qos0Size ?? 0)
  if (count === 0) return
  const clientId = clientKeyOf(session.clientId)
  expiring.add(shownClient(clientId), count, () => ({
    clientId,
    message: `The broker will delete this session with its ${counted(count, "message")} in ${timeLeft(session)}.`
  }))
}

/** The queue of a group ends with its last member. Members on other nodes may stay. */
const noteExpiringGroup = (expiring: LongestQueues, { counts, key, members, subQueues }: QueueStatus): void => {
  const all = [...members.all]
  const ending = all.filter(isSession).filter(expiresSoon)
  const [last] = ending.sort((one, other) => deletionOf(other) - deletionOf(one))
  if (last === undefined || subQueues.size === 0 || ending.length < Math.max(all.length, counts.all)) return
  expiring.add(key, subQueues.size, () => ({
    message: `The last member of this group will expire in ${timeLeft(last)}. ` +
      `The broker will then delete the group's ${counted(subQueues.size, "message")}.`
  }))
}

const isHalfFull = ({ details, durable, pending, services: { settings: { queue } } }: Session): boolean =>
  2 * pending >= (queue.capacity || Infinity) ||
  2 * (details.outgoing?.queuedBytes ?? durable?.storedBytes ?? 0) >= queue.maxBytes

/** A full window with room in the socket means that acknowledgements are the limit. */
const causeOfQueue = ({ client, details: { outgoing }, pending }: Session): string => {
  if (client === null) return "the client is away"
  if (2 * (outgoing?.withheldCount ?? 0) > pending) return "the access rules deny them to the client"
  if (client.outlet.congested) return "the client or its network reads too slowly"
  const { capacity = Infinity, size = 0 } = outgoing?.inflight ?? {}
  if (size < Math.min(capacity, client.receiveMaximum)) return "they arrive faster than the broker can deliver them"
  const limit = client.receiveMaximum <= capacity ? "the client's Receive Maximum" : "session.max_inflight"
  const advice = outgoing?.exchanges.mayGrow === true
    ? "It has not acknowledged them in one batch, which would let this window grow. Check whether it hangs or " +
      "works slowly. If it waits for more messages before it acknowledges, raise session.max_inflight"
    : `If it acknowledges in batches, raise ${limit} above the size of a batch. Otherwise check whether it hangs`
  return `the client acknowledges late: it gets no more until it acknowledges the ${size} in flight. ${advice}`
}

export const checks: ReadonlyArray<AlertCheck<Parts<"services" | "sessions">>> = [{
  kinds: [jobStuck],
  find: ({ services }) => services.groups.jobs?.stuckJobs() ?? []
}, {
  kinds: [keptQueue],
  find: ofKept
}, {
  kinds: [subscriptionWithheld],
  scan: findWithheld
}, {
  kinds: [longQueue, abandonedQueue, sessionExpiring],
  *scan(node) {
    const { services: { groups, scheduler: { now } }, sessions } = node
    const [used, abandoned] = [new LongestQueues(node, longQueue), new LongestQueues(node, abandonedQueue)]
    const expiring = new LongestQueues(node, sessionExpiring)
    // The iterator also returns sessions that begin during the scan, so it might never end.
    let left = sessions.clientCount
    for (const session of sessions.ofClients()) {
      if (left-- === 0) break
      yield 1
      noteExpiring(expiring, session)
      const { pending } = session
      if (pending < longMessages) continue
      const [clientId, isAway] = [clientKeyOf(session.clientId), session.client === null]
      // Phones and sleeping devices are often away. That needs a person only if they will lose messages.
      const queues = isAway && (now - session.awaitedSince > abandonedMillis || !isHalfFull(session)) ? abandoned : used
      queues.add(shownClient(clientId), pending, () => ({
        clientId,
        message: `${pending} messages wait, because ${causeOfQueue(session)}.`
      }))
    }
    for (const queue of [...groups.values()]) {
      yield 1
      if (queue.absentMillis !== undefined) noteExpiringGroup(expiring, queue)
      const { size } = queue.subQueues
      if (size < longMessages) continue
      const reason = queue.counts.reachable === 0
        ? "no member is connected"
        : "its members do not keep up. Add members, or raise session.max_inflight if they acknowledge in batches"
      const queues = (queue.absentMillis ?? 0) > abandonedMillis ? abandoned : used
      queues.add(queue.key, size, () => ({ message: `${size} messages wait for this group, because ${reason}.` }))
    }
    return [...used.all, ...abandoned.all, ...expiring.all]
  }
}]
