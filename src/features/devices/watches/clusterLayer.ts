// Responds to the watches of other nodes, and hands the watched topics over. A request about a device loads the
// watcher.
import { Effect, Layer } from "effect"
import type { Lifecycle } from "../../../manage/cluster/ClusteredNode.ts"
import { addHooks, ownCluster } from "../../../manage/feature/Extension.ts"
import { parts } from "../../../manage/feature/parts.ts"
import type { HandOver, Receivers } from "../../../store/StoredState.ts"
import { coveredRequest, devicesRequest, rosterRequest, saveRequest, topicsRequest } from "./peerRequests.ts"
import type { Watcher } from "./Watcher.ts"
import { WatcherService } from "./WatcherService.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const { lifecycle, requests } = yield* ownCluster
  const { extensions, scheduler } = yield* parts("extensions", "scheduler")
  const run = Effect.runPromiseWith(yield* Effect.context<never>())
  const loaded = () => extensions.get(WatcherService)
  const load = () => run(extensions.load(WatcherService))
  requests.serve(topicsRequest, (rows) => loaded()?.exchangeTopics(rows) ?? [])
  requests.serve(devicesRequest, async (ids) => (await load()).devices.agesOf(ids, scheduler.now))
  requests.serve(saveRequest, () => {
    const watcher = loaded()
    return watcher !== undefined && run(watcher.saveNow)
  })
  requests.serve(coveredRequest, async (reports) => {
    for (const [name, counts] of reports) {
      const watcher = await load()
      watcher.coveredBy.set(
        name,
        new Map(counts.map(([watch, covered, notInstalled]) => [watch, { covered, notInstalled }]))
      )
    }
    return []
  })
  requests.serve(rosterRequest, async ({ node, rows }) => {
    const watcher = await load()
    watcher.rosterSync.take(node, rows)
    return true
  })
  yield* addHooks({ handOvers: { watches: watchHandOver(lifecycle, loaded) } })
}))

/** The other members usually know the topics. One that is new, or takes over a former worker, does not. */
const watchHandOver = (lifecycle: Lifecycle, watcher: () => Watcher | undefined): HandOver => {
  let isMoved = false
  const held = () => {
    isMoved &&= lifecycle.state !== "member"
    return isMoved ? 0 : watcher()?.topics.all.size ?? 0
  }
  const move = Effect.fnUntraced(function* (receivers: Receivers) {
    if (held() > 0) yield* watcher()?.handOver(receivers()) ?? Effect.void
    isMoved = true
  })
  return { isOptional: true, held, move }
}
