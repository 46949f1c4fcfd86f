// A message as plugins and the host programs of the library get it.
import { Buffer } from "node:buffer"
import { JsonError, readRoundedJson } from "../../base/platform/json/readJson.ts"
import { shownId, shownTenant } from "../../config/sessionIds.ts"
import type { Message as Published } from "../../mqtt/Message.ts"
import type { MessageInput } from "./calls.ts"
import type { Message, Properties } from "./PluginApi.ts"
import { shown } from "./readOutcome.ts"

const noProperties: Properties = Object.freeze({})

/** Real documents have far fewer levels, and a recursive function of a plugin still has room on the stack. */
const deepestPayload = 1_000

export class HookMessage implements Message {
  readonly topic: string
  readonly payload: Uint8Array
  readonly qos: 0 | 1 | 2
  readonly retain: boolean
  readonly clientId: string
  declare readonly tenant?: string
  readonly userName: string | undefined
  readonly receivedAt: number
  readonly properties: Properties
  /** A plugin may copy all fields of the message, so this one is private at run time too. */
  readonly #warn: (text: string) => void

  constructor(input: MessageInput, warn: (text: string) => void) {
    this.#warn = warn
    this.topic = input.topic
    this.payload = input.payload
    this.qos = input.qos
    this.retain = input.retain
    this.clientId = input.clientId
    if (input.tenant !== undefined) this.tenant = input.tenant
    this.userName = input.userName
    this.receivedAt = input.receivedAt
    this.properties = input.properties ?? noProperties
  }

  text(): string {
    const { buffer, byteLength, byteOffset } = this.payload
    return Buffer.from(buffer, byteOffset, byteLength).toString("utf8")
  }

  json<A>(): A | undefined {
    const value = readRoundedJson(this.text(), deepestPayload)
    if (!(value instanceof JsonError)) return value as A
    if (value.isTooDeep) {
      this.#warn(`json() returns undefined for ${shown(this.topic)}: more than ${deepestPayload} levels`)
    }
    return undefined
  }
}

/** The payload still points into the bytes that the broker has received. */
export const inputOf = (message: Published, toSystemTime: (at: number) => number): MessageInput => {
  const { payload, properties, publisher, qos, receivedAt, retain, topic, userName } = message
  return {
    topic,
    payload,
    qos,
    retain,
    clientId: shownId(publisher),
    ...shownTenant(publisher),
    userName,
    receivedAt: Math.round(toSystemTime(receivedAt)),
    properties
  }
}
