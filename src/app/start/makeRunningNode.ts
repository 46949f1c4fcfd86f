// Makes the last parts of a node, and the object that the program which has started it gets.
import { Deferred, Effect, Scope } from "effect"
import { LoginLinks } from "../../access/keys/LoginLinks.ts"
import type { IntensityExceeded, Supervisor } from "../../base/otp/Supervisor.ts"
import type { Listeners } from "../../broker/listener/Listeners.ts"
import type { Settings } from "../../config/Settings.ts"
import { serveWhoGotIn } from "../../manage/clients/askWhoGotIn.ts"
import { NodeSettings } from "../../manage/config/stored/NodeSettings.ts"
import type { SettingsHost } from "../../manage/config/stored/SettingsHost.ts"
import { SettingsPeers } from "../../manage/config/stored/SettingsPeers.ts"
import type { LoginLink } from "../../manage/dashboard/api.ts"
import { makeLoginLink } from "../../manage/dashboard/makeLoginLink.ts"
import type { Refused } from "../../manage/errors.ts"
import { withParts } from "../../manage/feature/parts.ts"
import { followHealth, type HealthListener } from "../../manage/health/nodeHealth.ts"
import { serveStops } from "../../manage/leaks/stopStolen.ts"
import { serveCosts } from "../../manage/preview/costsRequest.ts"
import { lazyApi } from "../../manage/server/lazyApi.ts"
import type { NodeApi } from "../../manage/server/NodeApi.ts"
import type { NodeParts, Parts } from "../../manage/server/NodeParts.ts"
import { makeRecorders } from "../../manage/server/recorders.ts"
import { RequestLimits } from "../../manage/server/RequestLimits.ts"
import { AuditLog } from "../../manage/support/AuditLog.ts"
import { TrafficWatch } from "../../manage/topicTree/TrafficWatch.ts"
import { clientLookUps } from "../access/clientLookUps.ts"
import { clientRecheck, countRevoked, recheckClients } from "../access/recheckClients.ts"
import type { Joined } from "./joinCluster.ts"
import { makeListeners } from "./makeListeners.ts"
import { withNodeName } from "./openNode.ts"

export interface RunningNode extends NodeParts, Pick<SettingsHost, "change" | "countRevoked" | "reload"> {
  /** The listeners that are open. */
  readonly addresses: ReturnType<Listeners["list"]>
  readonly connections: number
  /** Fails if no browser can reach this node. */
  readonly loginLink: Effect.Effect<LoginLink, Refused>
  /** Calls the listener now, and after each change. */
  readonly followHealth: (listener: HealthListener) => void
  /** Fails when a part has crashed too often, so that the process cannot go on. Callers may be interrupted. */
  readonly run: Effect.Effect<never, IntensityExceeded>
  /** Disconnects the clients and writes state to disk. The end of the scope frees the rest. */
  readonly shutdown: Effect.Effect<void>
}

export const makeRunningNode = Effect.fnUntraced(
  function* (joined: Joined): Effect.fn.Return<RunningNode, never, Scope.Scope> {
    const { core, node: { catchUp, clusteredNode, live, services }, shutdown, state, stored } = joined
    const listeners = yield* makeListeners({ ...joined, catchUp, clusteredNode }, core, shutdown)
    const run = yield* runTree(core.root)
    const node = withListeners(joined, listeners)
    const nodeSettings = new NodeSettings(node, stored)
    followLogLevel(node)
    node.builtIn.clientCas.listedBy = (name) =>
      [...node.listeners.open].find((one) => one.settings.name === name)?.trust?.cas
    core.root.startChild(clientRecheck(node, live))
    core.root.startChild(clientLookUps(node, live))
    serveStops(node)
    serveWhoGotIn(node)
    serveCosts(node)
    const broker: RunningNode = withParts(node, {
      state,
      nodeSettings,
      settingsPeers: new SettingsPeers(nodeSettings, clusteredNode),
      loginLinks: new LoginLinks(),
      requestLimits: new RequestLimits(services),
      auditLog: new AuditLog(node),
      trafficWatch: new TrafficWatch(services, () => live.current.http.topicTreeMemory),
      recorders: makeRecorders(node),
      run,
      shutdown: shutdown.run(clusteredNode),
      loginLink: Effect.suspend(() => makeLoginLink(broker)),
      followHealth: (listener: HealthListener) => followHealth(node, listener),
      get api() {
        return api
      },
      get addresses() {
        return listeners.list().filter(({ status }) => status === "running")
      },
      get connections() {
        return listeners.connections
      }
    })
    const api: NodeApi = lazyApi(broker)
    joined.started.set(broker)
    return broker
  }
)

/** Adds the listeners, and the ways to change the settings of connected clients. */
const withListeners = ({ access, http, node }: Joined, listeners: Listeners) => {
  const { live, services } = node
  const clients = withParts(node, { listeners })
  return withParts(node, {
    listeners,
    get httpAddresses() {
      return http?.addresses ?? []
    },
    reloadCertificates: Effect.andThen(listeners.reloadCertificates, http?.reloadCertificates ?? Effect.void),
    reloadRules: Effect.fnUntraced(function* () {
      yield* access.replaceRules(live.current)
      yield* recheckClients(clients, live.current)
      services.log.info("access rules read again", {})
    }),
    reload: (settings: Settings) => live.change(withNodeName(settings), true),
    change: (settings: Settings) => live.change(withNodeName(settings), false),
    tryOutRules: access.tryOutRules,
    countRevoked: (next: Settings) =>
      access.authentication.tryOut(next).pipe(
        Effect.flatMap((chains) => countRevoked(clients, next, chains)),
        Effect.scoped,
        // The former chains stay in force then.
        Effect.catchTag("AuthenticationInvalid", () => Effect.succeed(0))
      )
  })
}

const followLogLevel = ({ live, program, services }: Parts<"live" | "program" | "services">): void =>
  live.beforeChange(({ former, isReload, next: { log: { level } } }) =>
    Effect.sync(() => {
      // An administrator may have changed the level for a while.
      if (!isReload && level === former.log.level) return
      services.log.changeLevel(level)
      program.changeLogLevel(level)
    })
  )

/** Supervises the tree in the background. Returns an effect that fails when the root gives up. */
const runTree = Effect.fnUntraced(function* (
  root: Supervisor
): Effect.fn.Return<Effect.Effect<never, IntensityExceeded>, never, Scope.Scope> {
  const failed = yield* Deferred.make<never, IntensityExceeded>()
  yield* Effect.forkScoped(Effect.catch(root.run, (failure) => Deferred.fail(failed, failure)))
  return Deferred.await(failed)
})
