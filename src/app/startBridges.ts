// Starts the bridges to other brokers before clients can publish. So the session of a bridge gets every message that
// the bridge has to carry. The code of the bridges is loaded only if the settings have one.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Result, type Scope, Semaphore } from "effect"
import type { Bridges } from "../bridge/Bridges.ts"
import type { OnState, RunBeside } from "../bridge/Lane.ts"
import { withMadeBridges } from "../config/madeBridges.ts"
import type { Settings } from "../config/Settings.ts"
import { Supervisor } from "../otp/Supervisor.ts"
import type { Sys } from "../sys/Sys.ts"
import { placementInCluster } from "./cluster/bridgesOfCluster.ts"
import type { ClusteredNode } from "./cluster/ClusteredNode.ts"
import type { Foundation } from "./makeFoundation.ts"
import type { Core } from "./startCore.ts"

/** The bridges of a running broker. */
export interface RunningBridges {
  /** Undefined as long as the settings had no bridge. */
  readonly current: Bridges | undefined
  /** Takes the bridges of these settings, and those that an operator has made. */
  readonly apply: (settings: Settings) => Effect.Effect<void>
  /** Starts and ends the bridges that an operator has made or removed. Finishes when each bridge has its session. */
  readonly renew: Effect.Effect<void>
}

/** If a connection crashes, it ends and its bridge connects again. */
const crashes = { times: 100_000, withinMillis: 10_000 }

export const startBridges = Effect.fn("startBridges")(function* (
  { onCrash, settings }: Foundation,
  { identity, root, services, sessions }: Core,
  sys: Pick<Sys, "bridgeChanged"> | undefined,
  clusteredNode: ClusteredNode | undefined
): Effect.fn.Return<RunningBridges, never, Scope.Scope> {
  const supervisor = yield* Supervisor.make({ name: "bridges", strategy: "one-for-one", intensity: crashes, onCrash })
  const fork = Effect.runForkWith(yield* Effect.context<never>())
  const run: RunBeside = (effect, done) =>
    fork(
      Effect.result(effect).pipe(
        Effect.map((result) => done(Result.isSuccess(result) ? result.success : result.failure)),
        Effect.provide(NodeFileSystem.layer)
      )
    )
  const turn = Semaphore.makeUnsafe(1)
  let current: Bridges | undefined
  let latest = settings
  let applied = ""
  const running: RunningBridges = {
    get current() {
      return current
    },
    apply: (given) =>
      Effect.gen(function* () {
        latest = given
        const { made } = sessions.bridges
        applied = JSON.stringify(made)
        const next = withMadeBridges(given, made)
        if (current === undefined) {
          if (next.bridges.length === 0 && sessions.bridges.named().length === 0) return
          const [{ Bridges }, { onThisNode }] = yield* Effect.promise(() =>
            Promise.all([import("../bridge/Bridges.ts"), import("../bridge/Placement.ts")])
          )
          const placement = clusteredNode === undefined
            ? onThisNode(settings.node.name)
            : placementInCluster(clusteredNode, sessions)
          const onState: OnState = (clientId, isConnected) => sys?.bridgeChanged(clientId, isConnected)
          current = new Bridges({ services, sessions, supervisor, placement, identity, run, onState })
          root.startChild(supervisor.asChild)
        }
        yield* current.apply(next)
      }).pipe(turn.withPermits(1)),
    renew: Effect.suspend(() => running.apply(latest))
  }
  // Another node of the cluster may have made a bridge.
  sessions.bridges.follow(() => {
    if (JSON.stringify(sessions.bridges.made) !== applied) fork(running.renew)
  })
  yield* running.apply(settings)
  return running
})
