// Declares a kind of request between nodes: its name, its encoding and its limits. PeerRequests.ts sends and serves it.
// Invariant: a released name keeps its meaning. Its request and its response may only gain fields.
import { namedFrames, type RequestFrames } from "./requestFrames.ts"

export interface Codec<Value, Written = Uint8Array> {
  /** The bytes may be sent later, so they must not change. */
  readonly write: (value: Value) => Written
  /** May keep the bytes. An exception closes the link. */
  readonly read: (bytes: Buffer) => Value
}

export interface RequestKind<Request, Response> {
  readonly name: string
  /** Only the kinds of earlier releases have frames of their own. */
  readonly frames: RequestFrames
  /** `write` returns undefined for a request that is too long. */
  readonly request: Codec<Request, Uint8Array | undefined>
  readonly response: Codec<Response>
  /** The time for the response, unless the caller names another. */
  readonly limitMillis: number
  /** Requests of this node that wait for other nodes. */
  readonly mostOpen: number
  /** Requests of one other node that this node serves at the same time. */
  readonly mostForPeer: number
  /** The longest request or response. */
  readonly mostBytes: number
  /** Request and response are one short frame each. They leave at once, also on a congested link. */
  readonly isUrgent: boolean
  /** Turns an error into a response, for frames that cannot carry errors. */
  readonly refusal?: (error: "busy" | "failed", reason: string) => Response
}

/** By default, both directions are JSON. */
export const requestKind = <Request, Response>(
  name: string,
  options: Partial<Omit<RequestKind<Request, Response>, "name">> = {}
): RequestKind<Request, Response> => ({
  name,
  frames: namedFrames,
  request: json(),
  response: json(),
  limitMillis: 5_000,
  mostOpen: 1_024,
  mostForPeer: 1_024,
  // This is enough for one message of the largest size that MQTT allows.
  mostBytes: 257 * 1024 * 1024,
  isUrgent: false,
  ...options
})

const json = <Value>(): Codec<Value> => ({
  write: (value) => Buffer.from(JSON.stringify(value) ?? ""),
  read: (bytes) => bytes.length === 0 ? undefined : JSON.parse(bytes.toString())
})
