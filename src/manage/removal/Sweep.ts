// Finds all that one node has of a removal, and counts or deletes it. It works in slices, and waits for the store after
// each portion. Every step can be repeated, so a crash only leaves work for the next start.
import { Effect } from "effect"
import type { Work } from "../../base/otp/inSlices.ts"
import { increment, sumOf } from "../../base/std/collections.ts"
import type { KeptBirth } from "../../broker/publish/Births.ts"
import type { Retainer } from "../../broker/retain/Retainer.ts"
import { tenantOfGroup } from "../../broker/router/Queues.ts"
import type { Session } from "../../broker/session/Session.ts"
import { clientKeyOf, tenantOfSession } from "../../config/sessionIds.ts"
import { tenantOfTopic } from "../../config/tenantNames.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import { KnownDevices } from "../clients/KnownDevices.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { atMost } from "../server/pageResponse.ts"
import { endSession } from "../sessions/endSession.ts"
import { SessionSteps } from "../sessions/SessionSteps.ts"
import type { Counts, Item } from "./items.ts"
import { recordsOfTenants, tenantIn } from "./recordsOfTenants.ts"
import type { Sweeping } from "./Sweeping.ts"
import type { Target } from "./Target.ts"

type Needs = Parts<
  "builtIn" | "clusteredNode" | "extensions" | "features" | "scheduler" | "services" | "sessions" | "trafficWatch"
>

const portion = 200
/** Nodes of the tree of retained messages in one step (otp/inSlices.ts). */
const nodesPerStep = 10

export class Sweep implements Sweeping {
  readonly counts: Counts = new Map()
  private readonly node: Needs
  readonly target: Target
  readonly deletes: boolean
  private readonly steps = new SessionSteps()

  constructor(node: Needs, target: Target, mode: "count" | "delete") {
    this.node = node
    this.target = target
    this.deletes = mode === "delete"
  }

  /** The sessions come first, because they add to the rest. */
  readonly run: Effect.Effect<Counts, StoreFailure> = Effect.gen({ self: this }, function* () {
    yield* this.sessions()
    yield* this.groupQueues()
    yield* this.delayed()
    // An extension may know the client ids of a user. Its data must outlast the retained messages that they find.
    yield* this.node.extensions.run((hooks) => hooks.beforeSweep?.(this))
    yield* this.retained()
    yield* this.node.extensions.run((hooks) => hooks.sweep?.(this))
    yield* this.history()
    yield* this.records()
    yield* this.certificates()
    yield* this.alerts()
    yield* this.caches()
    return this.counts
  })

  count(item: Item, count = 1): void {
    if (count > 0) increment(this.counts, item, count)
  }

  each<A>(all: Iterable<A | undefined>, matches: (one: A) => boolean, take: (one: A) => void) {
    const entries = all[Symbol.iterator]()
    function* next(): Work<ReadonlyArray<A>> {
      const found: Array<A> = []
      while (found.length < portion) {
        const { done, value } = entries.next()
        if (done === true) break
        if (value !== undefined && matches(value)) found.push(value)
        yield 2
      }
      return found
    }
    const { journal } = this.node.services
    return Effect.gen({ self: this }, function* () {
      for (
        let found = yield* runInSlices(this.node, next);
        found.length > 0;
        found = yield* runInSlices(this.node, next)
      ) {
        for (const one of found) take(one)
        if (this.deletes) yield* Effect.andThen(this.steps.done, () => awaitBatch(journal, journal.barrier()))
      }
    })
  }

  private sessions() {
    const { node: { extensions, services: { scheduler }, sessions }, target } = this
    const devices = extensions.get(KnownDevices)
    const loginAt = ({ client, clientId }: Session) =>
      client === null ? devices?.findClient(clientKeyOf(clientId))?.connectedAt : client.connectedAt || scheduler.now
    const all = atMost(sessions.size + sessions.departingCount, sessions.withDeparting())
    return this.each(
      all,
      (one) => one.isOfClient && !one.isFinished && target.hasOwn(one.clientId, one.userName, () => loginAt(one)),
      (session) => {
        this.count("sessions")
        this.count("connections", Number(session.connected))
        this.count("queued_messages", session.pending)
        this.count("wills", Number(session.lastWill?.content !== undefined))
        if (this.deletes) this.steps.add(session, endSession)
      }
    )
  }

  /** A queue that may have later messages drops the old ones in their turn (SubQueue.ts), or with its last member. */
  private groupQueues() {
    const { node: { services: { groups, removals } }, target } = this
    const isOfTarget = ({ key }: { readonly key: string }) => {
      const name = tenantOfGroup(key) ?? ""
      return target.tenants.recent.has(name) || (this.deletes && removals.isVacant(name))
    }
    return this.each(atMost(groups.size, groups.values()), isOfTarget, (queue) => {
      const { size } = queue.subQueues
      if (this.deletes && (size === 0 || queue.countRemoved().removed < size)) return
      const stays = [...queue.members.all].some(({ clientId }) => !target.tenants.has(tenantOfSession(clientId)))
      if (this.deletes && stays) return
      this.count("group_messages", size)
      if (this.deletes) queue.discard()
    })
  }

  private delayed() {
    const { node: { services: { delayed } }, target } = this
    return this.each(
      atMost(delayed.size, delayed.values()),
      (one) => target.tenants.covers(one) || target.hasOwn(one.publisher, one.userName, () => one.receivedAt),
      (one) => this.count("delayed_messages", Number(!this.deletes || delayed.cancel(one)))
    )
  }

  private retained() {
    const { node: { services: { retainer } }, target } = this
    return this.each(retainedIn(retainer, target.filters), (one) => target.hasRetained(one), (message) => {
      this.count("retained_messages")
      if (this.deletes) retainer.purge(message, target.tenants.covers(message) ? "each node" : "this node")
    })
  }

  private history() {
    const { node: { services: { streams } }, target } = this
    return Effect.forEach([...streams.ofTenants.keys()].filter(target.tenants.has), (tenant) => {
      const logs = streams.ofTenants.of(tenant).flatMap((stream) => [...stream.logs.values()])
      this.count("history_messages", sumOf(logs, ({ messages }) => messages))
      return this.deletes ? streams.purge(tenant) : Effect.void
    })
  }

  /** A later tenant may have a record with the same key on another node. So a deletion replaces only this version. */
  private records() {
    const { node, node: { builtIn, clusteredNode }, target } = this
    if (target.tenants.names.length === 0) return Effect.void
    return Effect.forEach(recordsOfTenants(this.node), ({ item, kind, tenantOf }) => {
      const records = builtIn.records.all.find((one) => one.kind === kind)
      if (records === undefined) return Effect.void
      return this.each(records.snapshot(), ([, entry]) => target.tenants.has(tenantOf(entry, node)), ([key, entry]) => {
        if (item !== undefined) this.count(item)
        if (!this.deletes) return
        const discard = () => records.discard(key, entry)
        if (clusteredNode === undefined) discard()
        else clusteredNode.records.replacingOwn(discard)
      })
    })
  }

  private certificates() {
    const { node: { builtIn: { clientCertificates }, services: { scheduler } }, target } = this
    const all = atMost(clientCertificates.size, clientCertificates.values())
    return this.each(all, (one) => one.revoked_at === null && target.tenants.has(tenantIn(one)), (one) => {
      this.count("certificates")
      if (this.deletes) clientCertificates.put({ ...one, revoked_at: scheduler.clock.toSystemTime(scheduler.now) })
    })
  }

  /** The alerts about the clients of a user stay, because they may tell of earlier losses. */
  private alerts() {
    const { node: { services: { log: { alerts } } }, target } = this
    const isOfTarget = ({ clientId = "" }: { readonly clientId: string | undefined }) =>
      target.tenants.has(tenantOfSession(clientId))
    return this.each([...alerts.active, ...alerts.ended], isOfTarget, (alert) => {
      this.count("alerts")
      if (this.deletes) alerts.remove(alert)
    })
  }

  /** These find their entries by topic. */
  private caches() {
    const { node, node: { services: { publish: { hooks: { births } }, scheduler: { clock } } }, target } = this
    const { covers, recent } = target.tenants
    const isOfTarget = ({ at, payer: { publisher }, topic }: KeptBirth) =>
      tenantOfTopic(topic) !== undefined && covers({ topic, publisher, receivedAt: clock.fromSystemTime(at) })
    return Effect.gen({ self: this }, function* () {
      yield* this.each(births?.all() ?? [], isOfTarget, (birth) => {
        this.count("sparkplug_births")
        if (this.deletes) births?.forget(birth)
      })
      if (!this.deletes || recent.size === 0) return
      node.trafficWatch.forget()
    })
  }
}

function* retainedIn(retainer: Retainer, filters: ReadonlyArray<string>): Iterable<Message | undefined> {
  for (const filter of filters) {
    for (const cursor = retainer.cursor(filter); !cursor.done;) yield cursor.next(nodesPerStep)
    yield undefined
  }
}
