// Tells the other nodes the settings that should be the same on all nodes, at the start and after each reload.
// `emqttd ctl cluster status` compares them.
import { Effect } from "effect"
import { uniformSettings } from "../../config/uniformSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

export const shareSettings = (
  { cluster, introductions }: ClusteredNode,
  current: () => Settings
): Effect.Effect<never> => {
  let shared: Settings | undefined
  const share = Effect.sync(() => {
    const settings = current()
    if (settings === shared) return
    if (cluster.post(() => introductions.change({ settings: uniformSettings(settings) }))) shared = settings
  })
  return Effect.forever(Effect.andThen(share, Effect.sleep("500 millis")))
}
