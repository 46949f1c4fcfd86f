// The types of emqttd plugins. docs/reference/plugins.md describes what the hooks do.

/** One file with `export default { api: 1, … } satisfies Plugin` is a plugin. */
export interface Plugin {
  /** The version of this interface. */
  readonly api: 1
  /** May be left out. Otherwise it is the name of the file without its ending. */
  readonly name?: string
  /** For `emqttd ctl plugins list`. */
  readonly version?: string
  readonly description?: string
  /** `onMessage` gets the messages under these topic filters, and no others. */
  readonly topics?: ReadonlyArray<string>
  /** True if the plugin only observes. Clients and messages then pass when it fails, instead of being refused. */
  readonly optional?: boolean
  readonly hooks: {
    /** Called before anybody gets the message. Its publisher waits for the result. */
    readonly onMessage?: (message: Message, context: Context) => Result<MessageResult>
    /** Called when the broker knows who the client is. The client waits for the result, which may name its tenant. */
    readonly onConnect?: (
      client: Client,
      context: Context
    ) => Result<Refusal | { readonly tenant: string } | undefined | void>
    /** Called for each topic filter that the access rules allow. The client waits for the result. */
    readonly onSubscribe?: (subscription: Subscription, context: Context) => Result<Refusal | undefined | void>
  }
}

export type Result<A> = A | Promise<A>

/** Nothing: the message goes on as it is. "drop": nobody gets it, but its publisher gets an acknowledgement. */
export type MessageResult = undefined | void | "drop" | MessageChange | Refusal

export interface Message {
  readonly topic: string
  readonly payload: Uint8Array
  readonly qos: 0 | 1 | 2
  readonly retain: boolean
  /** The client id of the publisher. "" for the broker itself. */
  readonly clientId: string
  /** The tenant of the publisher, if it has one. Two tenants can have the same client id. */
  readonly tenant?: string | undefined
  readonly userName: string | undefined
  /** In milliseconds since 1970. */
  readonly receivedAt: number
  /** The properties of MQTT 5. */
  readonly properties: Properties
  /** The payload as UTF-8 text. */
  text(): string
  /** The payload as JSON. Undefined if it is not valid JSON. */
  json<A = Record<string, unknown>>(): A | undefined
}

export interface Properties {
  readonly payloadFormatIndicator?: 0 | 1 | undefined
  /** In seconds. */
  readonly messageExpiryInterval?: number | undefined
  readonly responseTopic?: string | undefined
  readonly correlationData?: Uint8Array | undefined
  readonly contentType?: string | undefined
  readonly userProperties?: ReadonlyArray<readonly [name: string, value: string]> | undefined
}

/** Only the fields that are here change. */
export interface MessageChange {
  readonly topic?: string
  /** Text becomes UTF-8, bytes stay unchanged, and other objects become JSON. */
  readonly payload?: string | Uint8Array | object
  readonly qos?: 0 | 1 | 2
  readonly retain?: boolean
  /** Each property replaces the one of the message. Undefined removes it. */
  readonly properties?: Properties
}

export interface Refusal {
  /** The reason, for the log of the broker. */
  readonly refuse: string
  /** The code for MQTT 5 clients, from 0x80 on. Without it the broker chooses one. SUBACK always says 0x87. */
  readonly reasonCode?: number
}

export interface Client {
  readonly clientId: string
  /** The tenant of the client, if it has one. Two tenants can have the same client id. */
  readonly tenant?: string | undefined
  /** For an anonymous client, this is the name that it claims. Nobody has checked it. */
  readonly userName: string | undefined
  readonly address: string
  /** The name in `[listeners.<name>]`. */
  readonly listener: string
}

export interface Subscription extends Client {
  readonly topicFilter: string
  readonly qos: 0 | 1 | 2
}

export interface NewMessage {
  readonly topic: string
  readonly payload: string | Uint8Array | object
  /** Default 0. */
  readonly qos?: 0 | 1 | 2
  readonly retain?: boolean
}

export interface Context {
  /** The name of the node. */
  readonly node: string
  /** The values of `[plugin_settings.<name>]`. */
  readonly settings: Readonly<Record<string, unknown>>
  /** Publishes a message. It does not pass `onMessage` of any plugin. */
  publish(message: NewMessage): void
  readonly log: {
    info(text: string): void
    warning(text: string): void
  }
  /** A few values that survive a restart of the broker. Each node has its own. */
  readonly state: {
    get(key: string): unknown
    /** Throws if the total size of the values exceeds `plugins.max_state`, or if a value is not JSON. */
    set(key: string, value: unknown): void
    delete(key: string): void
    keys(): ReadonlyArray<string>
  }
}
