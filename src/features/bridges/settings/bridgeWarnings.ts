// The warnings that follow from the settings of bridges.
import { hostname, networkInterfaces } from "node:os"
import { isLoopback } from "../../../base/platform/addresses.ts"
import { dialAddress } from "../../../base/platform/outbound/dialAddress.ts"
import { InputError } from "../../../base/std/InputError.ts"
import type { Settings } from "../../../config/Settings.ts"
import { ownBridgeAdvice, placeholderWarnings } from "../../../config/settingsWarnings.ts"
import { azureTopics } from "./bridgePresets.ts"
import type { BridgeSettings } from "./bridges.ts"

const isThisMachine = (host: string): boolean =>
  isLoopback(host) || host.toLowerCase() === hostname().toLowerCase() ||
  Object.values(networkInterfaces()).flat().some((one) => one?.address === host)

const isOwnListener = ({ listeners }: Settings, address: string): boolean => {
  const read = dialAddress(address)
  return !(read instanceof InputError) && listeners.some(({ address: bound, enabled, port }) => {
    if (!enabled || port !== read.port) return false
    if (["", "0.0.0.0", "::"].includes(bound)) return isThisMachine(read.host)
    return bound === read.host || (isLoopback(bound) && read.host.toLowerCase() === "localhost")
  })
}

const warningsOfBridge = (settings: Settings, bridge: BridgeSettings): ReadonlyArray<string> => {
  const { addresses, clientId, name, peer, protocol, remoteStatusTopic } = bridge
  const found: Array<string> = []
  if (protocol !== "3.1.1" && addresses.some((address) => isOwnListener(settings, address))) {
    found.push(`bridges.${name}.addresses: the remote broker is this broker itself, and ${ownBridgeAdvice}`)
  }
  const { events } = azureTopics(clientId)
  if (peer === "azure-iot-hub" && remoteStatusTopic !== "" && !remoteStatusTopic.startsWith(events)) {
    found.push(`bridges.${name}.remote_status_topic: Azure IoT Hub only accepts messages to "${events}"`)
  }
  return found
}

/** Finds settings of bridges that cannot work, but with which the broker still starts. */
export const bridgeWarnings = (settings: Settings): ReadonlyArray<string> => [
  ...settings.bridges.flatMap((bridge) => warningsOfBridge(settings, bridge)),
  ...settings.bridges.flatMap((bridge) => placeholderWarnings({ [`bridges.${bridge.name}`]: topicsOf(bridge) }))
]

const topicsOf = ({ localStatusTopic, remoteStatusTopic, topics }: BridgeSettings): ReadonlyArray<string> => [
  localStatusTopic,
  remoteStatusTopic,
  ...topics.flatMap(({ filter, localPrefix, remotePrefix }) => [filter, localPrefix, remotePrefix])
]
