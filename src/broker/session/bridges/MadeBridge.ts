// The record of a bridge that an operator has made while the broker runs, with `emqttd ctl bridges start`. Pure.
import { createHash } from "node:crypto"
import { dialAddress } from "../../../base/platform/outbound/dialAddress.ts"
import { tryOr } from "../../../base/std/errors.ts"
import { InputError } from "../../../base/std/InputError.ts"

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

/** The name says what the bridge is for. Its suffix distinguishes names that differ only in special characters. */
export const madeBridgeName = ({ address, topic }: Pick<MadeBridge, "address" | "topic">): string => {
  const destination = dialAddress(address)
  const plain = (text: string) => text.replace(/[^A-Za-z0-9]+/g, "-").replace(/^-|-$/g, "").slice(0, 24)
  const sum = createHash("sha256").update(`${address} ${topic}`).digest("hex")
  const host = destination instanceof InputError ? "" : `${destination.host} ${destination.port}`
  return `${plain(topic) || "all"}-to-${plain(host)}-${sum.slice(0, 6)}`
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
