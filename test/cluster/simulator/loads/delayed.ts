// Delayed messages that fall due before, during and after the faults. No node may publish one early. From its
// publication on, the promises of any other message hold.
import { DelayedMessages } from "../../../../src/broker/publish/delayed/DelayedMessages.ts"
import { DelayedPublisher } from "../../../../src/broker/publish/delayed/DelayedPublisher.ts"
import { checkMessages, checkSession, type Finding, type Flow } from "../check.ts"
import type { Sent } from "../Client.ts"
import type { Run } from "../Run.ts"
import type { Load } from "./Load.ts"

/** An adopted message may be late by the difference of two clocks. */
const latestMillis = 900_000
/** The clocks of the broker count whole milliseconds. */
const roundingMillis = 2
/** A broker stores a step of its system clock within this time. */
const noticeMillis = 5_000

// A subscriber that sleeps would not notice an early message.
let onPublication: (node: string, payload: string, id: string) => void = () => {}
const { publish: publishDue } = DelayedPublisher.prototype
DelayedPublisher.prototype.publish = function (attempt) {
  const outcome = publishDue.call(this, attempt)
  if (outcome === "done") {
    onPublication(this.parts.settings.node.name, Buffer.from(attempt.message.payload).toString(), attempt.delayed.id)
  }
  return outcome
}

// A crash can undo a publication. The message then waits in the node's store again, and is lost with that disk.
let onWaiting: (id: string) => void = () => {}
const { add } = DelayedMessages.prototype
DelayedMessages.prototype.add = function (delayed) {
  onWaiting(delayed.id)
  add.call(this, delayed)
}

export const delayed = (run: Run): Load => {
  const { history, world } = run
  const publishers = run.addClients("timer", 2)
  const [subscriber] = run.addClients("alarm", 1)
  subscriber.topicFilter = "due"
  const publications: Array<{ node: string; payload: string; id: string; at: number }> = []
  const waitsSince = new Map<string, number>()
  onWaiting = (id) => waitsSince.set(id, world.now)
  onPublication = (node, payload, id) => {
    world.trace?.(`${node} publishes the delayed ${payload}`)
    publications.push({ node, payload, id, at: world.now })
  }
  const publicationsOf = (sent: Sent) => publications.filter(({ payload }) => payload === sent.payload)
  let published = 0
  const publish = (seconds: number) => {
    const client = world.pick(publishers)
    for (const qos of [2, world.pick([1, 2] as const)] as const) {
      client.publish(`$delayed/${seconds}/due`, `${client.id}#${++published}`, qos)
    }
  }

  /** A forward step of the clock just before a crash counts as downtime (docs/reference/clock.md). */
  const unnoticedSteps = (from: number, until: number): number =>
    history.clockChanges
      .filter(({ at, node }) => at > from && at < until && history.wentDown(node, at, at + noticeMillis))
      .reduce((sum, { millis }) => sum + Math.max(0, millis), 0)

  const checkPublication = (sent: Sent): ReadonlyArray<Finding> => {
    const [first] = publicationsOf(sent)
    if (first === undefined) {
      if (sent.acknowledgedAt === Infinity) return []
      const excuse = history.lostDisks.some((disk) => disk.hadRecord("delayed", sent)) ? "lost disk" : undefined
      return [{ kind: "lost", text: `no node has published the delayed ${sent.payload}`, excuse }]
    }
    const hasMoved = sent.visits.every(({ node }) => node !== first.node)
    history.count("load", hasMoved ? "delayed messages that have moved" : "delayed messages that have stayed")
    const early = sent.at + Number(sent.topic.split("/")[1]) * 1_000 - first.at
    const text = `${first.node} has published the delayed ${sent.payload} ${early.toFixed()} ms early`
    return early > roundingMillis + unnoticedSteps(sent.at - noticeMillis, first.at) ? [{ kind: "early", text }] : []
  }

  /** Messages with the same delay keep their order on each node. */
  const flows = (): ReadonlyArray<Flow> =>
    publishers.flatMap((publisher) => {
      const due = publisher.sent.flatMap((sent) => {
        const all = publicationsOf(sent)
        if (all.length === 0) return []
        const acknowledgedAt = Math.max(sent.acknowledgedAt, all.at(-1).at, waitsSince.get(all[0].id))
        const visits = [...all.map(({ node }) => ({ ...sent.visits[0], node })), ...sent.visits]
        return [{ ...sent, acknowledgedAt, visits, routedAt: all[0].at }]
      })
      const lines = Map.groupBy(due, ({ topic, visits }) => `${topic} ${visits.map(({ node }) => node)}`)
      return Array.from(lines.values(), (sent) => ({ publisher, sent }))
    })

  return {
    beforeFault: (millis, fault) => {
      if (world.chance(0.15)) run.sleep(subscriber)
      // A recovery broker hands its messages over after some 20 s.
      publish(/lost|adoption|isolation/.test(fault) ? 30 : 12)
      for (const seconds of [1, 2, 5]) world.after(world.between(0, millis), () => publish(seconds))
      world.after(world.spread(millis, 1_000), () => publish(world.pick([1, 2, 5])))
    },
    end: async () => {
      const waiting = () => run.running.find(({ broker }) => broker.services.delayed.size > 0)
      await run.waitFor(() => waiting() && `delayed messages wait on ${waiting().name}`, latestMillis)
      await run.rest()
    },
    check: () => [
      ...[...publishers, subscriber].flatMap((client) => checkSession(run, client)),
      ...publishers.flatMap(({ sent }) => sent.flatMap(checkPublication)),
      ...checkMessages(run, subscriber, flows())
    ]
  }
}
