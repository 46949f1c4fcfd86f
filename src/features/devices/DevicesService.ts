// The key by which others find the devices of a node. It loads no code.
import { Context } from "effect"
import { invariant } from "../../base/std/invariant.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { Devices } from "./Devices.ts"

export class DevicesService extends Context.Service<DevicesService, Devices>()("emqttd/Devices") {}

export const devicesOn = ({ extensions }: Parts<"extensions">): Devices => {
  const devices = extensions.get(DevicesService)
  invariant(devices !== undefined, "each node has restored its devices")
  return devices
}
