// The second step of a start: makes access control, the core, and the parts that the first extensions get.
import { Effect, Struct } from "effect"
import { Supervisor } from "../../base/otp/Supervisor.ts"
import { zonedConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import { Zone } from "../../broker/consumer/Zone.ts"
import { isClustered } from "../../config/sections/cluster.ts"
import { LiveSettings } from "../../manage/config/LiveSettings.ts"
import { Deciders } from "../../manage/feature/Deciders.ts"
import type { Extensions } from "../../manage/feature/Extensions.ts"
import type { HostProgram } from "../../manage/feature/HostProgram.ts"
import { withParts } from "../../manage/feature/parts.ts"
import { AlertMonitor } from "../../manage/health/AlertMonitor.ts"
import { brokerParts, type CoreParts } from "../../manage/server/NodeParts.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { startAccess } from "../access/startAccess.ts"
import { features } from "../features.ts"
import { Shutdown } from "../Shutdown.ts"
import type { Opened } from "./openNode.ts"
import { type Core, startCore } from "./startCore.ts"

/** A single node pays neither start-up time nor memory for the code of the cluster. */
const loadCluster = Effect.promise(() => import("../cluster/prepareNode.ts"))

/** If a child of an extension crashes, such as the connection of a bridge, it ends and its owner starts another one. */
const crashes = { times: 100_000, withinMillis: 10_000 }

export type Made = Effect.Success<ReturnType<typeof makeCore>>

export const makeCore = Effect.fnUntraced(function* (opened: Opened, extensions: Extensions, program: HostProgram) {
  const { foundation, foundation: { onCrash, settings }, http, keysInFile, rules, store, stored } = opened
  const live = new LiveSettings(settings, foundation.log)
  const access = yield* startAccess(foundation, live, rules, store)
  foundation.log.explain.set((by) => access.builtIn.rules.texts.explain(by))
  access.builtIn.keys.useFile(keysInFile)
  http?.follow(live, access)
  const replicated = { ...access.builtIn, revisions: stored.revisions }
  const prepared = isClustered(settings.cluster) || leaseOf(store.engine) !== undefined
    ? yield* (yield* loadCluster).prepareNode(foundation, store, replicated, (): Core => core)
    : undefined
  const core = yield* startCore({ foundation, live, store, access, clusteredNode: prepared })
  const { overload, root, ruleSessions, services, sessions } = core

  const shutdown = new Shutdown(core, extensions)
  const unmonitored: Omit<CoreParts, "monitor"> = {
    ...opened.node,
    ...Struct.pick(services, brokerParts),
    services,
    zoneOf: (settings, name) => new Zone(zonedConnectionServices(services, settings, name)),
    sessions,
    ruleSessions,
    overload,
    live,
    features,
    extensions,
    program,
    builtIn: access.builtIn,
    stoppedAt: store.clock.stoppedAt,
    observers: services.observers,
    deciders: new Deciders(services, ruleSessions, access.builtIn.logins),
    eventStreams: shutdown.streams,
    supervise: (name) =>
      Effect.tap(
        Supervisor.make({ name, intensity: crashes, onCrash }),
        (supervisor) => Effect.sync(() => root.startChild(supervisor.asChild))
      ),
    tree: (limit = Infinity) => root.tree(limit),
    get currentSettings() {
      return live.current
    },
    get isClosing() {
      return shutdown.hasBegun
    }
  }
  const node: CoreParts = withParts(unmonitored, { monitor: new AlertMonitor(unmonitored) })
  return { ...opened, access, core, node, prepared, replicated, shutdown }
})
