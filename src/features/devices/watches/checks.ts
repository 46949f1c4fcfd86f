// Finds the devices and topics that are late, and the watches that cannot see all their devices.
import { sumOf } from "../../../base/std/collections.ts"
import { counted } from "../../../base/std/text.ts"
import { absentMembers } from "../../../manage/cluster/checks.ts"
import type { AlertCheck } from "../../../manage/health/AlertCheck.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { deviceMissing, devicesNotInstalled, topicSilent, valueAlarm, watchIncomplete } from "./alerts.ts"
import { isPattern } from "./selection.ts"
import type { Watcher } from "./Watcher.ts"

export const checks: ReadonlyArray<
  AlertCheck<{ readonly node: Parts<"clusteredNode" | "currentSettings">; readonly watcher: Watcher }>
> = [{
  kinds: [deviceMissing, topicSilent, valueAlarm],
  probe: ({ watcher }) => watcher.findings,
  isDue: ({ watcher }) => watcher.onBeat()
}, {
  kinds: [devicesNotInstalled],
  *find({ node, watcher }) {
    if (!watcher.isFirstNode) return
    const peers = [...node.clusteredNode?.links.peers.keys() ?? []]
    const ofNodes = [watcher.lateDevices.counts, ...peers.map((name) => watcher.coveredBy.get(name))]
    for (const { name: subject } of node.currentSettings.watches) {
      const total = (field: "covered" | "notInstalled") => sumOf(ofNodes, (one) => one?.get(subject)?.[field] ?? 0)
      const count = total("notInstalled")
      if (count === 0) continue
      const message = `${count} of ${counted(total("covered"), "device")} ${
        count === 1 ? "is" : "are"
      } not installed yet.`
      yield { kind: devicesNotInstalled, subject, count, message }
    }
  }
}, {
  kinds: [watchIncomplete],
  *find({ node, watcher }) {
    for (const { devices, name: subject } of node.currentSettings.watches) {
      if (!devices.some(isPattern)) continue
      const unseen = absentMembers(node).flatMap(({ name }) => {
        const count = watcher.coveredBy.get(name)?.get(subject)?.covered
        return count === 0 ? [] : `${count === undefined ? "the devices" : counted(count, "device")} of ${name}`
      })
      if (unseen.length === 0) continue
      const message = `The watch ${subject} cannot see ${unseen.join(" and ")}, unless they connect to another node.`
      yield { kind: watchIncomplete, subject, message }
    }
  }
}]
