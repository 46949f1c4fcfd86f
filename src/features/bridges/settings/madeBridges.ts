// Bridges that an operator has made while the broker runs, with `emqttd ctl bridges start NODE TOPIC`. They carry one
// topic filter to one address, as those of the original emqttd did. The store keeps the request, and this file turns it
// into the settings of a bridge. Pure.
import { dialAddress } from "../../../base/platform/outbound/dialAddress.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { type MadeBridge, madeBridgeName } from "../../../broker/session/bridges/MadeBridge.ts"
import { brokerLimitsOf } from "../../../config/guard/dialLimitsOf.ts"
import type { Settings } from "../../../config/Settings.ts"
import { bridgeDefaults, type BridgeSettings, bridgeTopicDefaults } from "./bridges.ts"

/**
 * The address of a node: `name@host`, `host:port`, an IP address, a host name with a dot, or an address as in the
 * settings. Undefined: the text is not an address, but it may be the name of a node.
 */
export const addressOfNode = (node: string): string | undefined => {
  const destination = node.includes("://") ? node : `mqtt://${node.slice(node.indexOf("@") + 1)}`
  const isAddress = /[.:@]/.test(node) || node === "localhost"
  return isAddress && !(dialAddress(destination) instanceof InputError) ? destination : undefined
}

export const settingsOfMade = (made: MadeBridge): BridgeSettings => ({
  ...bridgeDefaults,
  name: madeBridgeName(made),
  addresses: [made.address],
  queueMessages: made.queue,
  topics: [{
    ...bridgeTopicDefaults,
    filter: made.topic,
    qos: made.qos,
    remotePrefix: made.prefix,
    remoteSuffix: made.suffix
  }]
})

/**
 * Adds the bridges of `emqttd ctl` to the settings. If the settings have a bridge of the same name, that one counts.
 */
export const withMadeBridges = (settings: Settings, made: ReadonlyArray<MadeBridge>): Settings => {
  if (made.length === 0) return settings
  const names = new Set(settings.bridges.map(({ name }) => name))
  const dialLimits = brokerLimitsOf(settings)
  const more = made.map((one) => ({ ...settingsOfMade(one), dialLimits })).filter(({ name }) => !names.has(name))
  return { ...settings, bridges: [...settings.bridges, ...more] }
}
