// Adds the part of the cluster that moves delayed messages, and makes the step with which a node gives its own away.
import { Effect } from "effect"
import { DelayedHandOver, promiseKind, receiptKind } from "../../cluster/DelayedHandOver.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine } from "../../store/Engine.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

const lookMillis = 20

/** Call this after the recovery, and before the first link is up. */
export const startDelayedHandOver = Effect.fnUntraced(function* (
  node: ClusteredNode,
  services: ConnectionServices,
  engine: Engine | undefined
) {
  const { cluster, later, links, membership } = node
  const { delayed, log, scheduler, settings } = services
  const part = new DelayedHandOver({
    ...services,
    bus: links,
    members: node.membership,
    now: () => scheduler.now,
    post: (task) => cluster.post(task),
    isMember: () => node.state === "member"
  })
  if (engine !== undefined) {
    yield* eachRecord(engine, promiseKind, ({ key, value }) => part.restorePromise(key, value))
    yield* eachRecord(engine, receiptKind, ({ key, value }) => part.restoreReceipt(key, value))
  }
  cluster.add(part)

  later.handOverDelayed = Effect.fnUntraced(function* (notTo: ReadonlyArray<string>) {
    part.candidates = () => membership.present.filter((name) => !notTo.includes(name))
    const before = delayed.size
    let least = before
    for (let idleMillis = 0; delayed.size > 0 && idleMillis < settings.cluster.takeoverTimeoutMillis;) {
      yield* Effect.sleep(lookMillis)
      idleMillis = delayed.size < least ? 0 : idleMillis + lookMillis
      least = Math.min(least, delayed.size)
    }
    if (delayed.size > 0) {
      const fields = { stayed: delayed.size }
      log.warning("cluster: some delayed messages were not handed over and stay in the store of this node", fields)
    } else if (before > 0) log.info("cluster: delayed messages handed over", { moved: before })
  }, Effect.ensuring(Effect.sync(() => part.candidates = undefined)))
})
