// The checks of the watches. Their code is loaded when the settings first have one (features/devices/watches/startWatches.ts).
import { Effect } from "effect"
import { SetOnce } from "../../../base/std/hooks.ts"
import { counted } from "../../../base/std/text.ts"
import type { AlertCheck } from "../../../manage/health/AlertCheck.ts"
import { absentMembers } from "../../../manage/cluster/checks.ts"
import { oncePerNode } from "../../../manage/server/ManagedNode.ts"
import { deviceMissing, sensorsLeftOut, topicSilent, watchIncomplete } from "./alerts.ts"
import { isPattern } from "./selection.ts"
import type { Watcher } from "./Watcher.ts"

export const watcherOf = oncePerNode(() => new SetOnce<Watcher>())

/** The node that announces the sensors to Home Assistant sets this. */
export const sensorsOf = oncePerNode(() => ({ isFull: false }))

export const checks: ReadonlyArray<AlertCheck> = [{
  kinds: [deviceMissing, topicSilent],
  probe: (node) => watcherOf(node).value?.findings ?? Effect.succeed([]),
  isDue: (node) => watcherOf(node).value?.onBeat() === true
}, {
  kinds: [watchIncomplete],
  *find(node) {
    for (const { devices, name: subject } of node.currentSettings.watches) {
      if (!devices.some(isPattern)) continue
      const unseen = absentMembers(node).flatMap(({ name }) => {
        const count = watcherOf(node).value?.coveredBy.get(name)?.get(subject)
        return count === 0 ? [] : `${count === undefined ? "the devices" : counted(count, "device")} of ${name}`
      })
      if (unseen.length === 0) continue
      const message = `The watch ${subject} cannot see ${unseen.join(" and ")}, unless they connect to another node.`
      yield { kind: watchIncomplete, subject, message }
    }
  }
}, {
  kinds: [sensorsLeftOut],
  *find(node) {
    const { discovery, maxDevices } = node.currentSettings.home_assistant
    if (!discovery || !sensorsOf(node).isFull) return
    const message = `More than ${maxDevices} devices are watched.`
    yield { kind: sensorsLeftOut, subject: "home_assistant.max_devices", message }
  }
}]
