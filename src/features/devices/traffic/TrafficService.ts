// The key by which others find the traffic of a node's devices. It loads no code.
import { Context } from "effect"
import { invariant } from "../../../base/std/invariant.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { DeviceTraffic } from "./DeviceTraffic.ts"

export class TrafficService extends Context.Service<TrafficService, DeviceTraffic>()("emqttd/DeviceTraffic") {}

export const trafficOn = ({ extensions }: Parts<"extensions">): DeviceTraffic => {
  const traffic = extensions.get(TrafficService)
  invariant(traffic !== undefined, "each node counts the traffic of its devices")
  return traffic
}
