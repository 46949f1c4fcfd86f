// What all nodes remember of the earlier settings of a bridge, for each generation of its sessions. It has no secrets.
import { Option, Schema } from "effect"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import type { BridgeRegister } from "../../../broker/session/bridges/BridgeRegister.ts"
import type { BridgeSession } from "../../../broker/session/bridges/BridgeSession.ts"
import { bridgeZone, generationOf } from "../../../config/sessionIds.ts"
import { bridgeDirections, bridgeTopicDefaults } from "../settings/bridges.ts"

const Topics = Schema.Array(Schema.Struct({
  filter: Schema.String,
  direction: Schema.Literals(bridgeDirections),
  qos: Schema.Literals([0, 1, 2]),
  localPrefix: Schema.String,
  remotePrefix: Schema.String,
  remoteSuffix: Schema.optionalKey(Schema.String),
  maxAgeMillis: Schema.Number
}))

/** A session at a remote broker that keeps messages for the bridge. */
const RemoteSession = Schema.Struct({
  clientId: Schema.String,
  /** As they are shown. */
  addresses: Schema.Array(Schema.String),
  /** The incoming topics that it has subscribed to. */
  topics: Topics
})
export type RemoteSession = typeof RemoteSession.Type

const StoredHistory = Schema.Struct({
  /** When the generation began, by the broker's clock. Older messages have come from a kept queue. */
  since: Schema.optionalKey(Schema.Finite),
  topics: Topics,
  /** The addresses, as they are shown, with which the bridge has been connected since it has these topics. */
  usedWith: Schema.Array(Schema.String),
  /** The largest number of connections. */
  connections: Schema.Int,
  /** The newest first. `until` is a time of the broker's clock. */
  former: Schema.Array(Schema.Struct({ topics: Topics, until: Schema.Finite, usedWith: Schema.Array(Schema.String) })),
  sessions: Schema.Array(RemoteSession)
})
export type StoredHistory = typeof StoredHistory.Type

const json = Schema.toCodecJson(StoredHistory)
const [decode, encode] = [Schema.decodeUnknownOption(json), Schema.encodeSync(json)]

const prefix = "history "

export const readHistory = (register: BridgeRegister, bridge: string, generation: string): StoredHistory | undefined =>
  Option.getOrUndefined(decode(readRoundedJson(register.note(bridgeZone(bridge), prefix + generation) ?? "")))

export const writeHistory = (
  register: BridgeRegister,
  bridge: string,
  generation: string,
  history: StoredHistory | undefined
): void => register.setNote(bridgeZone(bridge), prefix + generation, history && JSON.stringify(encode(history)))

export const generationsOf = (register: BridgeRegister, bridge: string): ReadonlyArray<string> => [
  ...register.notes(bridgeZone(bridge), prefix).keys()
]

/** A queue may be older than the history. If it is resumed, a message that fits no topic then keeps its own. */
export const ensureHistory = (register: BridgeRegister, bridge: string, { clientId, index }: BridgeSession): void => {
  const generation = generationOf(clientId)
  const known = readHistory(register, bridge, generation) ??
    { topics: [{ ...bridgeTopicDefaults, filter: "#" }], usedWith: [], connections: 1, former: [], sessions: [] }
  writeHistory(register, bridge, generation, { ...known, connections: Math.max(known.connections, index + 1) })
}
