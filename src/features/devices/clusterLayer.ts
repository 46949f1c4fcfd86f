// Lets devices follow their clients from node to node, and hands them over with their labels when this node leaves.
import { Effect, Layer } from "effect"
import { addHooks, ownCluster } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import type { HandOver } from "../../store/StoredState.ts"
import { deviceLabelKind } from "./DeviceLabel.ts"
import { devicesOn } from "./DevicesService.ts"
import { DeviceSync } from "./DeviceSync.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const cluster = yield* ownCluster
  const node = yield* parts("currentSettings", "extensions", "journal", "scheduler")
  const list = new DeviceSync(cluster, devicesOn(node), node)
  const labels = cluster.handOverOfRecords(deviceLabelKind)
  const devices: HandOver = {
    isOptional: true,
    held: () => list.held() + labels.held(),
    move: (receivers) => Effect.andThen(list.move(receivers), labels.move(receivers))
  }
  yield* addHooks({ handOvers: { devices } })
}))
