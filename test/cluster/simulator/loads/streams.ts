// A stream keeps the messages of two publishers. Durable readers follow it while they roam and sleep, and at the end a
// new one reads `earliest..now`. A reader gets each message in order, or a notice if the message is really gone.
import { breaksOf, checkSession, type Finding, mayOvertake, subscribedAgainAt, wasMistaken } from "../check.ts"
import { Client, type Delivery, type Sent } from "../Client.ts"
import type { Limit } from "../modes.ts"
import type { Run } from "../Run.ts"
import type { Load } from "./Load.ts"

const noticesOf = ({ received }: Client) =>
  received.filter(({ topic }) => topic.startsWith("$SYS/")).map(({ at, payload }) => ({ ...JSON.parse(payload), at }))

export const streams = (run: Run): Load => {
  const { history, site, world } = run
  const publishers = run.publishers.slice(1, 3)
  const maxAgeMillis = world.chance(0.2) ? 5_000 : 86_400_000
  site.flags["streams.kept.filters"] = publishers.map(({ id }) => `data/${id}`)
  site.flags["streams.kept.max_age"] = `${maxAgeMillis}ms`
  const readers = run.addClients("reader", 2)
  for (const reader of readers) reader.topicFilter = "$stream/kept@earliest"
  const fresh = new Client("fresh0", site.network, site.names)
  fresh.topicFilter = "$stream/kept@earliest..now"

  const checkReader = (reader: Client, publisher: Client): ReadonlyArray<Finding> => {
    const findings: Array<Finding> = []
    const deliveries = Map.groupBy(reader.received, ({ payload }) => payload)
    const gaps = noticesOf(reader).filter(({ event, missing }) => event !== "end" || missing.length > 0)
    const breaks = breaksOf(run, reader).filter(({ visit }) => visit.askedAt > history.rests[0] && reader !== fresh)
    const publisherBreaks = breaksOf(run, publisher)

    /** The other session of the reader has its own position and its own open exchanges, until the two are merged. */
    const breakAround = (from: number, until: number): Limit | undefined =>
      breaks.findLast((one) =>
        one.from <= until && !history.rests.some((rest) => rest > one.visit.acceptedAt && rest < from)
      )?.limit

    const checkLoss = (sent: Sent): void => {
      const isTold = gaps.some(({ at }) => at > sent.at)
      const mayHaveExpired = world.now > sent.at + maxAgeMillis
      // A new reader begins with the oldest message that is left.
      if (mayHaveExpired && (isTold || reader === fresh)) return history.count("load", "expired messages of streams")
      const isOnLostDisk = history.lostDisks.some((disk) => disk.hadRecord("stream", sent))
      const beginsAnew = breaks.some(({ limit, visit }) =>
        limit === "new session" && Math.max(visit.endedAt, subscribedAgainAt(reader, visit)) > sent.at
      )
      const excuse = isOnLostDisk && isTold
        ? "lost disk"
        : mayHaveExpired && beginsAnew
        ? "new session"
        : wasMistaken(run, reader, sent.payload)
        ? "older session"
        : undefined
      findings.push({
        kind: "lost",
        text: `${reader.id} lacks ${sent.payload}, and has ${isTold ? "a" : "no"} notice`,
        excuse
      })
    }

    const excuseOrder = (earlier: Sent, later: Sent, [first, second]: ReadonlyArray<Delivery>): Limit | undefined =>
      mayOvertake(run, reader, [earlier, later], second.at) ? "moving publisher" : breakAround(first.at, second.at)

    const latest = new Map<number, { sent: Sent; delivery: Delivery }>()
    for (const sent of publisher.sent) {
      const all = deliveries.get(sent.payload) ?? []
      const [delivery] = all
      if (delivery === undefined) {
        if (sent.acknowledgedAt < Infinity) checkLoss(sent)
        continue
      }
      for (let index = 1; sent.qos === 2 && index < all.length; index++) {
        const excuse = breakAround(all[index - 1].at, all[index].at) ??
          publisherBreaks.find(({ visit }) => sent.visits.indexOf(visit) > 0)?.limit
        findings.push({ kind: "duplicate", text: `${reader.id} got ${sent.payload} twice`, excuse })
      }
      // The reader may have got only the publisher's repetition of an expired message.
      if (sent.visits.length > 1 && delivery.at > sent.at + maxAgeMillis) continue
      const before = latest.get(sent.qos)
      if (before === undefined || reader.received.indexOf(before.delivery) < reader.received.indexOf(delivery)) {
        latest.set(sent.qos, { sent, delivery })
        continue
      }
      const excuse = excuseOrder(before.sent, sent, [delivery, before.delivery])
      findings.push({ kind: "order", text: `${reader.id} got ${sent.payload} before ${before.sent.payload}`, excuse })
    }
    return findings
  }

  const check = () => [...readers, fresh].flatMap((reader) => publishers.flatMap((one) => checkReader(reader, one)))

  return {
    beforeFault: (millis) => {
      for (const reader of readers) {
        if (world.chance(0.25)) run.sleep(reader)
        else if (reader.isConnected && world.chance(0.3)) world.after(world.between(0, millis), () => reader.connect())
      }
    },
    end: async () => {
      const machine = world.pick(run.running)
      fresh.connect(machine.name)
      await run.waitFor(() =>
        noticesOf(fresh).some(({ event }) => event === "end") ? undefined : "the range does not end"
      )
    },
    check: () => [...readers.flatMap((reader) => checkSession(run, reader)), ...check()]
  }
}
