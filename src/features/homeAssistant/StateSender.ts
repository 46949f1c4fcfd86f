// Delivers the states of the entities to the clients and bridges that are connected to this node. All times are in ms.
// Invariant: a state does not pass `publish`. So it reaches no store, stream, message rule, plugin, other node or absent
// client. The access rules of its receiver apply as usual.
import type { Route } from "../../broker/router/Route.ts"
import { kindOf } from "../../config/sessionIds.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { Message } from "../../mqtt/Message.ts"
import { levelsOf } from "../../mqtt/Topic.ts"
import { TopicName } from "../../mqtt/TopicTable.ts"
import { publisher } from "./announced.ts"
import { refreshMillis } from "./discovery.ts"

/** Home Assistant subscribes in batches. For this long after a new subscription, each beat repeats all states. */
const arrivalMillis = 15_000
const repeatMillis = 4_000

export class StateSender {
  private readonly core: Parts<"router" | "scheduler">
  private readonly known = new WeakSet<Route>()
  private sent: ReadonlyMap<string, string> = new Map()
  private arrivedAt = -Infinity
  private refreshedAt = -Infinity

  constructor(core: StateSender["core"]) {
    this.core = core
  }

  /** Also notes new subscriptions, which need all states. */
  hasReceivers(topic: string): boolean {
    const routes = this.routesOf(new TopicName(topic, levelsOf(topic)))
    for (const route of routes) {
      if (this.known.has(route)) continue
      this.known.add(route)
      this.arrivedAt = this.core.scheduler.now
      this.refreshedAt = -Infinity
    }
    return routes.length > 0
  }

  /** Takes the payloads by topic. It sends those that have changed, and all of them now and then. */
  send(states: ReadonlyMap<string, string>): void {
    const { router, scheduler: { now } } = this.core
    const isRefresh = now - this.refreshedAt >= (now - this.arrivedAt < arrivalMillis ? repeatMillis : refreshMillis)
    if (isRefresh) this.refreshedAt = now
    for (const [topic, payload] of states) {
      if (!isRefresh && this.sent.get(topic) === payload) continue
      const message = Message.make({ topic, payload, qos: 0, retain: false, publisher, properties: null, now })
      router.publishTo(message, new Set(this.routesOf(message.topicName).map(({ subscriber }) => subscriber.clientId)))
    }
    this.sent = states
  }

  private routesOf(topic: TopicName): ReadonlyArray<Route> {
    return this.core.router.match(topic).forwardedRoutes
      .filter(({ subscriber }) => subscriber.connected && kindOf(subscriber.clientId) !== "rule")
  }
}
