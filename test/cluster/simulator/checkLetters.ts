// Checks that each acknowledged stored delivery arrives, waits, is a dead letter, or falls under a named exception. A
// delivery is stored once any store has committed it, or once the cluster owes it to a session that later ends.
import { DeadLettersService } from "../../../src/features/deadLetters/DeadLettersService.ts"
import type { Finding } from "./check.ts"
import { wasRewound } from "./checkRewinds.ts"
import type { Client, Sent } from "./Client.ts"
import { expiryInterval } from "./packets.ts"
import type { Run } from "./Run.ts"
import type { Commit } from "./RunHistory.ts"
import { type Stored, storedIn } from "./storedDeliveries.ts"

interface Owed {
  readonly receiver: string
  /** The client, or the members of the group. */
  readonly clients: ReadonlyArray<Client>
  readonly sent: Sent
  /** Set if no store had the delivery in a queue: the time from which its session may have ended. */
  readonly endedAt?: number
  readonly commits?: ReadonlyArray<Commit>
}

const exceptions: Record<string, (run: Run, owed: Owed) => boolean> = {
  // Its publisher does not want it to arrive any more.
  "own expiry": (_, { sent }) => sent.properties.slice(-5).startsWith(expiryInterval(0).slice(0, 3)),
  // Dead letters would only be a longer queue. loads/queues.ts compares the losses with the count of the alert.
  "overflow": ({ site }, { receiver }) => receiver === "historian0" && "queue.max_bytes" in site.flags,
  // The client has taken it for a repetition and acknowledged it. check.ts decides whether that may happen.
  "taken for a duplicate": (_, { clients, sent }) =>
    clients.some(({ ignored }) => ignored.some(({ payload }) => payload === sent.payload)),
  // No other disk had the delivery or its dead letter, and the replica was not current.
  "lost disk": ({ history }, { clients, receiver, sent }) =>
    history.lostDisks.some((disk) =>
      disk.hadAlone([receiver, ...clients.map(({ id }) => id)], sent) || disk.hadLetter(receiver, sent)
    ),
  // The database has forgotten the commit.
  "lost commits": (run, { sent }) => wasRewound(run, sent),
  // The database has forgotten its only commit. So it was back in the outbox, and its session had ended meanwhile.
  "on its way after a rewind": ({ database }, { clients, commits }) =>
    commits?.length === 1 &&
    database?.standby.rewinds.some(({ from, promotedAt }) =>
      from <= commits[0].at && commits[0].at <= promotedAt &&
      clients.some(({ visits }) => visits.some(({ askedAt, terms }) => terms.cleanStart && askedAt < promotedAt))
    ),
  // It was still in the outbox of its publisher's node when the session ended, so it found no subscription.
  "on its way at the end": ({ history }, { endedAt, sent }) =>
    endedAt !== undefined && !history.rests.some((at) => at > sent.acknowledgedAt && at < endedAt),
  // It was published and the clean start was asked for at the same time, so the session may have ended first.
  "acknowledged during a clean start": (_, { clients, sent }) =>
    clients.some(({ visits }) =>
      visits.some(({ acceptedAt, askedAt, terms }) =>
        terms.cleanStart && acceptedAt < Infinity && askedAt < sent.acknowledgedAt && sent.at < acceptedAt
      )
    ),
  // It was on its way after a commit that never counted: its node lost the disk before the replica had that commit.
  "on its way after a lost commit": ({ history: { emptied, lost, rests } }, { commits }) =>
    commits?.length === 1 &&
    [...emptied, ...Array.from(lost, ([node, at]) => ({ node, at }))].some(({ at, node }) =>
      node === commits[0].node && at >= commits[0].at && !rests.some((rest) => rest > commits[0].at && rest < at)
    )
}

/** A dead letter counts only if its node can list it. */
const keptAtEnd = ({ database, running }: Run): ReadonlyArray<Stored> =>
  running.flatMap(({ broker, disk, name }) => {
    const { parts } = broker.extensions.get(DeadLettersService).letters
    const listed = new Set(Array.from(parts, ({ number }) => number))
    return storedIn(database?.members.get(name).content ?? disk.content)
      .filter(({ row }) => row.deadLetters === undefined || listed.has(row.session))
  })

/** The messages that were acknowledged between a rest after the client's SUBACK and the end of that session. */
const owedToEnded = ({ clients, history }: Run, client: Client): ReadonlyArray<Owed> =>
  client.visits.flatMap(({ subscribedAt, subscribedTo }, index) => {
    const from = history.rests.find((at) => at > subscribedAt)
    const end = client.visits.slice(index + 1).find(({ acceptedAt, sessionPresent, terms }) =>
      terms.cleanStart || (acceptedAt < Infinity && !sessionPresent)
    )
    if (from === undefined || end?.terms.cleanStart !== true || client.terms.expirySeconds !== undefined) return []
    const receiver = subscribedTo.startsWith("$share/") ? subscribedTo : client.id
    const topic = subscribedTo.replace(/^\$share\/[^/]+\//, "")
    return clients.flatMap(({ sent }) => sent)
      .filter((sent) => sent.topic === topic && sent.at > from && sent.acknowledgedAt < end.askedAt)
      .map((sent) => ({ receiver, clients: [client], sent, endedAt: end.askedAt }))
  })

export const checkLetters = (run: Run): ReadonlyArray<Finding> => {
  const { clients, history } = run
  const pattern = new RegExp(`(${clients.map(({ id }) => id).join("|")})#\\d+$`)
  const nameOf = (text: string) => pattern.exec(text.slice(-24))?.[0]
  const keyOf = (receiver: string, text: string) => `${receiver} ${nameOf(text)}`
  const acknowledged = new Map(
    clients.flatMap(({ sent }) => sent).flatMap((sent) => {
      const name = nameOf(sent.payload)
      return name === undefined || sent.acknowledgedAt === Infinity ? [] : [[name, sent]]
    })
  )
  const owed = new Map<string, Owed>()
  for (const one of clients.flatMap((client) => owedToEnded(run, client))) {
    owed.set(keyOf(one.receiver, one.sent.payload), one)
  }
  for (const { commits, receiver, tail } of history.stored.values()) {
    const sent = acknowledged.get(nameOf(tail))
    const own = clients.filter(({ id, topicFilter }) => id === receiver || topicFilter === receiver)
    if (sent !== undefined) owed.set(keyOf(receiver, tail), { receiver, clients: own, sent, commits })
  }
  for (const { id, received, topicFilter } of clients) {
    for (const { payload } of received) {
      owed.delete(keyOf(topicFilter?.startsWith("$share/") ? topicFilter : id, payload))
    }
  }
  for (const { receiver, row, tail } of keptAtEnd(run)) {
    if (!owed.delete(keyOf(receiver, tail))) continue
    history.count("undelivered", row.deadLetters ? `dead letter, ${row.deadLetters.reason}` : "waits")
  }
  return [...owed].flatMap(([key, one]): ReadonlyArray<Finding> => {
    const exception = Object.keys(exceptions).find((name) => exceptions[name](run, one))
    if (exception === undefined) {
      return [{ kind: "letter", text: `${key} has not arrived, does not wait, and is no dead letter` }]
    }
    history.count("undelivered", `exception, ${exception}`)
    return []
  })
}
