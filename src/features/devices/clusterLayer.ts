// Lets devices follow their clients from node to node, and hands them over with their labels and traffic when this node leaves.
import { Effect, Layer } from "effect"
import { addHooks, ownCluster } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import type { HandOver } from "../../store/StoredState.ts"
import { deviceLabelKind } from "./DeviceLabel.ts"
import { devicesOn } from "./DevicesService.ts"
import { DeviceSync } from "./DeviceSync.ts"
import { serveTraffic } from "./traffic/inCluster.ts"
import { trafficOn } from "./traffic/TrafficService.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const cluster = yield* ownCluster
  const node = yield* parts("clusteredNode", "currentSettings", "extensions", "journal", "log", "scheduler")
  const list = new DeviceSync(cluster, devicesOn(node), node)
  const labels = cluster.handOverOfRecords(deviceLabelKind)
  const devices: HandOver = {
    isOptional: true,
    held: () => list.held() + labels.held(),
    // The list forgets the connections that it moves, so their traffic is booked before.
    move: (receivers) =>
      Effect.all([trafficOn(node).collect(), list.move(receivers), labels.move(receivers)], { discard: true })
  }
  yield* addHooks({ handOvers: { devices }, afterHandOvers: serveTraffic(cluster, node) })
}))
