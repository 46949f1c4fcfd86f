// A shared group whose members are slow, and often all asleep. So its messages wait in the queues of several nodes.
// Some member has to get each message, and only one member gets a message with QoS 2.
import { breaksOf, checkGroup, checkSession, type Finding } from "../check.ts"
import type { Run } from "../Run.ts"
import type { Load } from "./Load.ts"

export const groups = (run: Run): Load => {
  const { history, world } = run
  const [publisher] = run.addClients("boss", 1)
  const members = run.addClients("worker", 2)
  run.site.flags["shared.strategy"] = world.pick(["round_robin", "round_robin", "local", "sticky", "hash_topic"])
  for (const member of members) {
    member.topicFilter = "$share/workers/jobs"
    member.terms = { ...member.terms, receiveMaximum: world.pick([1, 2, 8]) }
    member.workMillis = world.spread(2, 100)
  }
  let published = 0
  const publish = (count: number) => {
    for (; count > 0; count--) {
      publisher.publish("jobs", `${publisher.id}#${++published}`, run.hasQoS2ForGroups ? world.pick([1, 2]) : 1)
    }
  }

  const duplicates = (): ReadonlyArray<Finding> => {
    const deliveries = Map.groupBy(members.flatMap(({ received }) => received), ({ payload }) => payload)
    const breaks = [publisher, ...members].flatMap((client) => breaksOf(run, client))
    return publisher.sent.flatMap(({ at, payload, qos }) => {
      const times = (deliveries.get(payload) ?? []).map((delivery) => delivery.at)
      if (qos === 1 || times.length < 2) return []
      // A CONNECT that was given up begins the other session. So another member can get the repetition before the CONNACK.
      const broken = breaks.find(({ from, limit, visit: { acceptedAt } }) =>
        acceptedAt > at && (limit === "older session" ? from : acceptedAt) <= Math.max(...times)
      )
      return [{ kind: "duplicate", text: `the shared group got ${payload} twice`, excuse: broken?.limit }]
    })
  }

  /**
   * The subscriptions of all members are on a lost disk, so the queue has to wait. A client does not subscribe again if
   * it has missed the CONNACK of its new session.
   */
  const hasLostMembers = (key: string): boolean =>
    run.mode.limits.includes("lost disk") &&
    run.clients.every((client) =>
      client.topicFilter !== key || history.lostDisks.some((disk) => disk.hadSession(client.id))
    ) &&
    run.brokers.every(({ services }) => services.router.share(key) === undefined)

  return {
    beforeFault: (millis) => {
      const allSleep = world.chance(0.4)
      for (const member of members) if (allSleep || world.chance(0.15)) run.sleep(member)
      publish(20)
      world.after(world.spread(millis, 1_000), () => {
        for (const { sessions } of run.brokers) {
          history.count("load", "backlog of groups", sessions.services.groups.waiting)
        }
        publish(6)
      })
    },
    unrest: () => {
      const busy = run.running.find(({ broker }) =>
        [...broker.sessions.services.groups.values()].some(({ key, subQueues }) =>
          subQueues.size > 0 && !hasLostMembers(key) &&
          run.clients.some(({ reconnects, topicFilter }) => reconnects && topicFilter === key)
        )
      )
      return busy && `messages of a shared group wait on ${busy.name}`
    },
    check: () => [
      ...[publisher, ...members].flatMap((client) => checkSession(run, client)),
      ...checkGroup(run, members, publisher),
      ...duplicates()
    ]
  }
}
