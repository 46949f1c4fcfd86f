// Runs the watches of a node.
import { Context, Effect, Layer } from "effect"
import { tenantMountpoint } from "../../../config/tenantNames.ts"
import { WatchedDevices } from "../../../manage/clients/KnownDevices.ts"
import { addHooks } from "../../../manage/feature/Extension.ts"
import { observerPlace } from "../../../manage/feature/observe.ts"
import { parts } from "../../../manage/feature/parts.ts"
import { storeTrouble } from "../../../store/alerts.ts"
import { devicesOn } from "../DevicesService.ts"
import { checks as gatewayChecks } from "../gateways/checks.ts"
import { hasConditions } from "../settings/watches.ts"
import { checks } from "./checks.ts"
import { topicSelector } from "./selection.ts"
import { Watcher } from "./Watcher.ts"
import { WatcherService } from "./WatcherService.ts"

const withoutConditions = (): never => {
  throw new Error("the settings have no condition")
}

export const layer = Layer.effectContext(Effect.gen(function* () {
  const node = yield* parts(
    "builtIn",
    "clusteredNode",
    "counters",
    "currentSettings",
    "engine",
    "extensions",
    "journal",
    "log",
    "losses",
    "monitor",
    "publish",
    "retainer",
    "scheduler",
    "sessions",
    "startedAt",
    "tenants"
  )
  const watcher = yield* Watcher.restore(
    node,
    (reason) => node.log.warning("the store does not say what the watches have seen", { reason }, storeTrouble)
  )
  devicesOn(node).watcher.set(watcher)
  node.monitor.add({ node, watcher }, checks)
  node.monitor.add(watcher, gatewayChecks)
  const setObserver = yield* observerPlace
  yield* addHooks({
    apply: Effect.fnUntraced(function* (settings) {
      const compile = hasConditions(settings)
        ? (yield* Effect.promise(() => import("./values/compileCondition.ts"))).compileCondition(node)
        : withoutConditions
      watcher.configure(settings.watches, compile)
      setObserver(watcher.topics.watches.length > 0 ? { messageAccepted: (message) => watcher.count(message) } : null)
    }),
    sweep: ({ deletes, target: { tenants: { recent } } }) =>
      !deletes || recent.size === 0 ? Effect.void : Effect.asVoid(
        watcher.forgetTopics(topicSelector(Array.from(recent, (name) => `${tenantMountpoint(name)}#`)))
      ),
    onStop: () => node.clusteredNode?.state !== "left" && watcher.saveAtStop()
  })
  return Context.make(WatcherService, watcher).pipe(Context.add(WatchedDevices, watcher))
}))
