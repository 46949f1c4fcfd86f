// Adds the part of the cluster that moves delayed messages, and returns their hand-over.
import { Effect } from "effect"
import { ackKind, DelayedHandOver, intentKind } from "../../cluster/DelayedHandOver.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import { untilNone } from "../../otp/until.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine } from "../../store/Engine.ts"
import type { HandOver, Receivers } from "../../store/StoredState.ts"
import type { PreparedNode } from "./ClusteredNode.ts"

/** Call this after the recovery, and before the first link is up. */
export const startDelayedHandOver = Effect.fnUntraced(function* (
  node: PreparedNode,
  services: ConnectionServices,
  engine: Engine | undefined
) {
  const { cluster, links } = node
  const { delayed, scheduler, settings } = services
  const part = new DelayedHandOver({
    ...services,
    bus: links,
    members: node.membership,
    requests: node.requests,
    now: () => scheduler.now,
    post: (task) => cluster.post(task),
    isMember: () => node.lifecycle.state === "member"
  })
  if (engine !== undefined) {
    yield* eachRecord(engine, intentKind, ({ key, value }) => part.restoreIntent(key, value))
    yield* eachRecord(engine, ackKind, ({ key, value }) => part.restoreAck(key, value))
  }
  cluster.add(part)

  return {
    held: () => delayed.size,
    move: Effect.fnUntraced(function* (receivers: Receivers) {
      part.candidates = receivers
      yield* untilNone(() => receivers().length === 0 ? 0 : delayed.size, settings.cluster.takeoverTimeoutMillis)
      // An acknowledgement must not be known elsewhere while a crash of this node could still lose its messages.
      if (delayed.size === 0) yield* Effect.promise(() => part.passAcks(receivers()))
    }, Effect.ensuring(Effect.sync(() => part.candidates = undefined)))
  } satisfies HandOver
})
