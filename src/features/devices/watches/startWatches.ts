// Loads the watches when the settings first have one, or when another node that has one asks about a device.
import { Effect } from "effect"
import type { ManagedNode } from "../../../manage/server/ManagedNode.ts"
import { watcherOf } from "./checks.ts"
import { storeTrouble } from "../../../store/alerts.ts"
import type { LiveSettings } from "../../../manage/config/LiveSettings.ts"
import type { Shutdown } from "../../../app/Shutdown.ts"

export const startWatches = Effect.fnUntraced(function* (node: ManagedNode, live: LiveSettings, shutdown: Shutdown) {
  const { clusteredNode, services: { log, scheduler } } = node
  const loaded = watcherOf(node)
  const load = yield* Effect.cached(
    Effect.gen(function* () {
      const { Watcher } = yield* Effect.promise(() => import("./Watcher.ts"))
      const watcher = yield* Watcher.restore(
        node,
        (reason) => log.warning("the store does not say what the watches have seen", { reason }, storeTrouble)
      )
      loaded.set(watcher)
      node.devices.watcher.set(watcher)
      shutdown.onBegin.listen(() => clusteredNode?.state !== "left" && watcher.saveAtStop())
      return watcher
    }).pipe(Effect.uninterruptible)
  )
  const apply = Effect.suspend(() =>
    live.current.watches.length === 0 && loaded.value === undefined
      ? Effect.void
      : Effect.map(load, (watcher) => watcher.configure(live.current.watches))
  )
  live.afterChange(() => apply)
  yield* apply
  if (clusteredNode === undefined) return
  const { coveredRequest, devicesRequest, saveRequest, topicsRequest } = yield* Effect.promise(() =>
    import("./peerRequests.ts")
  )
  const run = Effect.runPromiseWith(yield* Effect.context<never>())
  clusteredNode.requests.serve(topicsRequest, (rows) => loaded.value?.exchangeTopics(rows) ?? [])
  clusteredNode.requests.serve(devicesRequest, async (ids) => (await run(load)).devices.agesOf(ids, scheduler.now))
  clusteredNode.requests.serve(saveRequest, () => loaded.value !== undefined && run(loaded.value.saveNow))
  clusteredNode.requests.serve(coveredRequest, async (reports) => {
    for (const [name, counts] of reports) (await run(load)).coveredBy.set(name, new Map(counts))
    return []
  })
})
