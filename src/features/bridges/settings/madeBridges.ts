// Bridges that an operator has made while the broker runs, with `emqttd ctl bridges start NODE TOPIC`. They carry one
// topic filter to one address, as those of the original emqttd did. The store keeps the request, and this file turns it
// into the settings of a bridge. Pure.
import { createHash } from "node:crypto"
import { dialAddress } from "../../../base/platform/outbound/dialAddress.ts"
import { tryOr } from "../../../base/std/errors.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { brokerLimitsOf } from "../../../config/guard/dialLimitsOf.ts"
import { bridgeDefaults, type BridgeSettings, bridgeTopicDefaults } from "./bridges.ts"
import type { Settings } from "../../../config/Settings.ts"

export interface MadeBridge {
  readonly address: string
  readonly topic: string
  readonly qos: 0 | 1 | 2
  /** The prefix goes before the topic at the remote broker, and the suffix after it. */
  readonly prefix: string
  readonly suffix: string
  /** How many messages may wait for the remote broker. */
  readonly queue: number
}

/**
 * The address of a node: `name@host`, `host:port`, an IP address, a host name with a dot, or an address as in the
 * settings. Undefined: the text is not an address, but it may be the name of a node.
 */
export const addressOfNode = (node: string): string | undefined => {
  const destination = node.includes("://") ? node : `mqtt://${node.slice(node.indexOf("@") + 1)}`
  const isAddress = /[.:@]/.test(node) || node === "localhost"
  return isAddress && !(dialAddress(destination) instanceof InputError) ? destination : undefined
}

/** The name says what the bridge is for. Its suffix distinguishes names that differ only in special characters. */
export const madeBridgeName = ({ address, topic }: Pick<MadeBridge, "address" | "topic">): string => {
  const destination = dialAddress(address)
  const plain = (text: string) => text.replace(/[^A-Za-z0-9]+/g, "-").replace(/^-|-$/g, "").slice(0, 24)
  const sum = createHash("sha256").update(`${address} ${topic}`).digest("hex")
  const host = destination instanceof InputError ? "" : `${destination.host} ${destination.port}`
  return `${plain(topic) || "all"}-to-${plain(host)}-${sum.slice(0, 6)}`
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

export const encodeMade = (made: MadeBridge): string => JSON.stringify(made)

/** Returns undefined for a text that a later version has written. */
export const decodeMade = (text: string): MadeBridge | undefined => {
  const read: unknown = tryOr(() => JSON.parse(text), undefined)
  return isMade(read) ? read : undefined
}

const isMade = (value: unknown): value is MadeBridge => {
  const { address, prefix, qos, queue, suffix, topic } = Object(value)
  return [address, prefix, suffix, topic].every((text) => typeof text === "string") &&
    [0, 1, 2].includes(qos) && Number.isInteger(queue) && queue > 0
}
