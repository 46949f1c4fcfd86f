/// <reference lib="esnext.disposable" preserve="true" />
// The types of the library. docs/reference/library.md describes them.
// They name no type of Effect, of Node.js or of the broker's own parts.
import type { BrokerSettings } from "../../packaging/generated/BrokerSettings.ts"
import type { Client, Message, MessageResult, Properties, Result } from "../features/plugins/PluginApi.ts"

/** The tables of the settings file, and functions of your program. */
export interface BrokerOptions extends BrokerSettings, BrokerFunctions {}

/** If one of the first three throws or is late, the broker refuses what it has asked about, and calls `onError`. */
export interface BrokerFunctions {
  /** Decides whether a client may connect. Undefined leaves the decision to `authentication.links`. */
  readonly authenticate?: ((credentials: Credentials) => Result<Admission>) | undefined
  /** Decides whether a client may publish or subscribe. The access rules of the settings have to allow it too. */
  readonly authorize?: ((request: AccessRequest) => Result<boolean>) | undefined
  /** Changes, drops or refuses a message before anybody gets it. It does not get the messages of `publish`. */
  readonly onMessage?: ((message: Message) => Result<MessageResult>) | undefined
  /** Gets the failures of your functions and of the broker. Without it they become warnings of the process. */
  readonly onError?: ((error: BrokerError) => void) | undefined
  /** Gets the lines of the log, from `log.level` on. */
  readonly onLog?: ((line: LogLine) => void) | undefined
}

/** The claims of a client that connects. */
export interface Credentials {
  readonly clientId: string
  readonly userName: string | undefined
  /** The password as UTF-8 text. "" if the client has sent none. */
  readonly password: string
  readonly passwordBytes: Uint8Array | undefined
  readonly address: string
  /** The name in `listeners`. */
  readonly listener: string
  /** The common name in a certificate that the listener has verified. */
  readonly certificateName: string | undefined
}

/**
 * True lets the client in under the user name that it has given. A superuser skips `authorize` and all access rules.
 * With `tenant`, the client belongs to that tenant.
 */
export type Admission = boolean | undefined | {
  readonly userName: string
  readonly superuser?: boolean
  readonly tenant?: string
}

export interface AccessRequest extends Client {
  readonly action: "publish" | "subscribe"
  /** For "subscribe" this is a topic filter, which may have wildcards. `$share/GROUP/` is removed. */
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
}

export interface LogLine {
  readonly level: string
  readonly message: string
  readonly fields: Readonly<Record<string, unknown>>
}

export interface BrokerError extends Error {
  readonly code:
    | "settings_invalid"
    | "start_failed"
    | "refused"
    | "closed"
    | "no_reply"
    | "unavailable"
    | "unsupported"
    | "function_failed"
    | "broker_error"
    | "crashed"
  /** For "refused": the code that an MQTT 5 client would get. */
  readonly reasonCode?: number
  /** For "no_reply": how far the request got. */
  readonly receipt?: Receipt | undefined
}

export interface Broker {
  /** The URL of the first listener, such as "mqtt://127.0.0.1:40123". "" if only `handle` takes clients. */
  readonly url: string
  /** The port in `url`. 0 if there is none. */
  readonly port: number
  /** The URL of each listener, by its name. */
  readonly urls: Readonly<Record<string, string>>
  /** The URL of the dashboard and the HTTP API. Undefined without the table `http`. */
  readonly httpUrl: string | undefined
  /** Resolves when a client would get its acknowledgement. Text becomes UTF-8, and all else but bytes JSON. */
  publish(topic: string, payload: Payload, options?: PublishOptions): Promise<void>
  /** Like `publish`, but with QoS 1 by default. The receipt says what has become of the message, also if it is lost. */
  publishWithReceipt(topic: string, payload: Payload, options?: PublishOptions & ReceiptOptions): Promise<Receipt>
  /** Resolves with undefined if there is no such receipt. */
  receipt(id: string, options?: ReceiptOptions): Promise<Receipt | undefined>
  /** Publishes a request, and resolves with its reply. After the time-out it rejects with the code "no_reply". */
  request(topic: string, payload: Payload, options?: RequestOptions): Promise<Message>
  /** The handler gets the retained messages, then each new one. Returns a function that ends the subscription. */
  subscribe(topicFilter: string, handler: (message: Message) => unknown): () => void
  /** Returns a function that removes the listener. */
  on<Name extends keyof BrokerEvents>(name: Name, listener: (event: BrokerEvents[Name]) => unknown): () => void
  /**
   * Serves a connection of your own server. `from` is the request that has opened a WebSocket, or the address of the
   * client. A TCP socket needs neither.
   */
  handle(stream: ByteStream, from?: UpgradeRequest | string): void
  /** Disconnects the clients, writes the store, and frees all ports and files. */
  close(): Promise<void>
  /** Resolves after `close`. Rejects if the broker has crashed and closed itself. */
  readonly closed: Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export type Payload = string | Uint8Array | number | boolean | object

export interface PublishOptions {
  /** Default 0. */
  readonly qos?: 0 | 1 | 2 | undefined
  readonly retain?: boolean | undefined
  readonly properties?: Properties | undefined
}

export interface ReceiptOptions {
  /** Waits up to this time until no receiver waits any more. Default 0. */
  readonly waitMillis?: number | undefined
  /** Only this client, group, bridge or message rule decides the status. */
  readonly receiver?: string | undefined
}

export interface RequestOptions {
  /** Default 1. */
  readonly qos?: 0 | 1 | 2 | undefined
  readonly properties?: Properties | undefined
  /** Default 10,000. A queued request expires then, unless `properties` has an expiry. */
  readonly timeoutMillis?: number | undefined
  /** The topic on which a device replies that ignores the Response Topic. */
  readonly replyTopic?: string | undefined
  /** A JSON field that has the same value in the request and in its reply, such as "id". */
  readonly matchField?: string | undefined
}

export type ReceiptOutcome =
  | "acknowledged"
  | "sent"
  | "in_flight"
  | "queued"
  | "replaced"
  | "cancelled"
  | "lost"
  | "unknown"

/** It has the same fields as in the HTTP API. */
export interface Receipt {
  readonly id: string
  readonly topic: string
  readonly published_at: string
  readonly status: "acknowledged" | "waiting" | "unconfirmed" | "replaced" | "cancelled" | "lost" | "no_subscribers"
  /** True if no receiver waits any more. */
  readonly is_final: boolean
  /** The number of receivers with each outcome, and with each reason. */
  readonly counts: Readonly<Record<ReceiptOutcome, number>>
  readonly reasons: Readonly<Record<string, number>>
  /** Up to 100 receivers, failures first. */
  readonly receivers: ReadonlyArray<ReceiptReceiver>
}

export interface ReceiptReceiver {
  readonly kind: "client" | "group" | "bridge" | "rule" | "node" | "plugin"
  readonly name: string
  readonly tenant?: string
  readonly outcome: ReceiptOutcome
  /** Why the outcome is "lost" or "unknown". */
  readonly reason?: string
  /** The code with which the receiver has refused the message, and its name. */
  readonly reason_code?: number
  readonly reason_name?: string
  /** The time from the publishing to the outcome. */
  readonly after_millis?: number
  readonly offline_since?: string
}

export interface BrokerEvents {
  readonly connected: ConnectedClient
  /** `reason` is one word, such as normal, closed, keepalive_timeout, conflict or kick. */
  readonly disconnected: ConnectedClient & { readonly reason: string }
  readonly subscribed: {
    readonly clientId: string
    readonly tenant?: string
    readonly topicFilter: string
    readonly qos: number
  }
  readonly unsubscribed: { readonly clientId: string; readonly tenant?: string; readonly topicFilter: string }
  /** An alert has begun, or has ended if it has `endedAt`. Silenced alerts are left out. */
  readonly alert: BrokerAlert
}

/** docs/reference/alerts.md lists the kinds. The times are in ms since 1970. */
export interface BrokerAlert {
  readonly id: string
  readonly kind: string
  /** The affected part, such as a client id, a bridge or the node. */
  readonly subject: string
  readonly severity: "info" | "warning" | "error" | "critical"
  readonly message: string
  readonly advice: string
  readonly count: number
  readonly startedAt: number
  readonly endedAt: number | undefined
}

export interface ConnectedClient {
  readonly clientId: string
  /** The tenant of the client, if it has one. */
  readonly tenant?: string
  readonly userName: string | undefined
  readonly address: string
}

/** A `Duplex` of `node:stream` that carries the bytes of MQTT, such as a `net.Socket`. */
export interface ByteStream {
  on(event: "data", listener: (chunk: Uint8Array) => void): unknown
  write(chunk: Uint8Array): boolean
  destroy(): unknown
}

/** An `IncomingMessage` of `node:http`. */
export interface UpgradeRequest {
  readonly socket: { readonly remoteAddress?: string | undefined }
  readonly headers: Readonly<Record<string, string | ReadonlyArray<string> | undefined>>
}
