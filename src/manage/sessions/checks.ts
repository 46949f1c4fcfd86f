// Finds the longest queues of sessions and shared groups, and those that removed bridges and message rules have left.
import { sumOf } from "../../base/std/collections.ts"
import { counted } from "../../base/std/text.ts"
import { abandonedQueue, jobStuck, keptQueue, longQueue } from "../../broker/session/alerts.ts"
import { queueNameOf } from "../../broker/session/KeptQueues.ts"
import type { Session } from "../../broker/session/Session.ts"
import { clientKeyOf, shownClient } from "../../config/sessionIds.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import type { Parts } from "../server/NodeParts.ts"

const dayMillis = 86_400_000
const abandonedMillis = 7 * dayMillis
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

const isHalfFull = ({ details, durable, pending, services: { settings: { queue } } }: Session): boolean =>
  2 * pending >= (queue.capacity || Infinity) ||
  2 * (details.outgoing?.queuedBytes ?? durable?.storedBytes ?? 0) >= queue.maxBytes

/** A full window with room in the socket means that acknowledgements are the limit. */
const causeOfQueue = ({ client, details: { outgoing } }: Session): string => {
  if (client === null) return "the client is away"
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
  kinds: [longQueue, abandonedQueue],
  *scan(node) {
    const { services: { groups, scheduler: { now } }, sessions } = node
    const [used, abandoned] = [new LongestQueues(node, longQueue), new LongestQueues(node, abandonedQueue)]
    // The iterator also returns sessions that begin during the scan, so it might never end.
    let left = sessions.clientCount
    for (const session of sessions.ofClients()) {
      if (left-- === 0) break
      yield 1
      const { pending } = session
      if (pending < longMessages) continue
      const [clientId, isAway] = [clientKeyOf(session.clientId), session.client === null]
      // Phones and sleeping devices are often away. That needs a person only if they will lose messages.
      const queues = isAway && (now - session.leftAt > abandonedMillis || !isHalfFull(session)) ? abandoned : used
      queues.add(shownClient(clientId), pending, () => ({
        clientId,
        message: `${pending} messages wait, because ${causeOfQueue(session)}.`
      }))
    }
    for (const queue of [...groups.values()]) {
      yield 1
      const { size } = queue.subQueues
      if (size < longMessages) continue
      const reason = queue.counts.reachable === 0
        ? "no member is connected"
        : "its members do not keep up. Add members, or raise session.max_inflight if they acknowledge in batches"
      const queues = (queue.absentMillis ?? 0) > abandonedMillis ? abandoned : used
      queues.add(queue.key, size, () => ({ message: `${size} messages wait for this group, because ${reason}.` }))
    }
    return [...used.all, ...abandoned.all]
  }
}]
