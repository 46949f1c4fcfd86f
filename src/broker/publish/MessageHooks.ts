// `publish` calls these hooks before it delivers a message. The plugins of this node implement them
// (features/plugins/MessagePipeline.ts).
// Without plugins the step is one comparison with null.
import type { Message } from "../../mqtt/Message.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import type { Birth, KeptBirth } from "./Births.ts"
import type { PayloadFormats } from "./decodePayload.ts"
import type { PublishResult } from "./PublishResult.ts"
import type { Source } from "./Source.ts"

/**
 * The message to deliver, which a plugin may have changed. A number means that the message is dropped, and is the
 * reason code for its publisher.
 */
export type HookResult = Message | number

/** Is added to the reason code if a plugin had no result, and the publisher has to repeat the message. */
export const undecided = 0x100

/** Undefined: the result comes later. */
export type MaybeResult = HookResult | undefined

export interface MessageHooks {
  /**
   * If this returns undefined, the publisher waits with `whenDecided` and publishes the same message again. Each
   * publisher has a source of its own and waits for one message at a time.
   */
  run(message: Message, source: Source): MaybeResult
  /**
   * Calls `done` when the result is there, never within this call. Returns a function that stops this, or undefined if
   * the source does not wait for a hook.
   */
  whenDecided(source: object, done: () => void): (() => void) | undefined
  /** True if a plugin in a thread wants the topic. Then `runAll` is much cheaper than `run` for each message. */
  takesBatches(topicName: TopicName): boolean
  /** The greatest number of messages for `runAll`. */
  readonly batchSize: number
  /**
   * Runs the hooks on messages of one publisher, which the access rules have allowed. Calls `done` once, at once or
   * later. The publisher then gives each message to `publish` with its result.
   */
  runAll(messages: ReadonlyArray<Message>, done: (results: ReadonlyArray<HookResult>) => void): void
  /** The hooks have refused this message. */
  refused(message: Message, outcome: number, source: Source): void
  /** True if a plugin wants messages under `$SYS`. The broker makes most of them only if somebody wants them. */
  readonly wantsSystem: boolean
  wants(topicName: TopicName): boolean
}

/** Knows the names that the births of Sparkplug B have given (SparkplugBirths.ts). */
export interface BirthKeeper {
  published(birth: Message): void
  /** Returns the last birth of the node or device that this topic is about. */
  of(topic: string): Birth | undefined
  all(): ReadonlyArray<KeptBirth>
  forget(birth: KeptBirth): void
  /** Also keeps the births with these filters that are published on other nodes. It replaces the former filters. */
  follow(filters: ReadonlyArray<string>): void
}

export interface PayloadHooks extends PayloadFormats {
  /** Checks the payload, and returns false to refuse the message. A delayed message comes again when it is due. */
  admits(message: Message, mayRefuse: boolean, isDelayed: boolean): boolean
}

/** The message rules do long work on a large message in slices, before the router brings it to them. */
export interface MessagePreparer {
  /**
   * Returns false if the publisher has to wait with `whenPrepared`, and then publish `arrived` again. `message` is what
   * the plugins have made of `arrived`.
   */
  prepare(message: Message, arrived: Message, source: object): boolean
  /** Returns the `message` of `prepare` if this source has waited with `arrived`. So the plugins get it only once. */
  resume(arrived: Message, source: object): Message | undefined
  /** Like `MessageHooks.whenDecided`. */
  whenPrepared(source: object, done: () => void): (() => void) | undefined
}

/** Gives a message the receipt that its publisher asks for. It sees only messages with properties. */
export interface ReceiptHooks {
  /** Runs before the plugins. Returns `later` or a refusal if the request cannot be served. */
  check(arrived: Message, source: Source): PublishResult | undefined
  /** Returns `message` with the id of its new receipt, and without a forged id or a request. It may throw a ProtocolError. */
  stamp(message: Message, arrived: Message, source: Source): Message
  /** No later step refuses this result of `stamp`. */
  begin(message: Message): void
  /** A plugin has dropped the message without an error. */
  dropped(arrived: Message, source: Source): void
}

/** Returns the message with the names of its sender, and without forged ones. It may throw a ProtocolError. */
export type SenderHook = (message: Message, source: Source) => Message

/** Holds messages for durable sessions back while older ones come from other nodes (cluster/forward/BacklogMerge.ts). */
export interface PublishGate {
  /** The source whose message has just been held back. */
  held: object | undefined
  whenOpen(done: () => void): () => void
}

/** Waits for the hook that has kept a message of this source back. Returns undefined if there is none. */
export const whenHookDecides = (hooks: Hooks, source: object, done: () => void): (() => void) | undefined =>
  hooks.gate?.held === source
    ? hooks.gate.whenOpen(done)
    : hooks.messages?.whenDecided(source, done) ?? hooks.preparer?.whenPrepared(source, done)

export interface Hooks {
  /** The last message that was published or refused with a control character, for its alert. */
  lastWithControl?: Pick<Message, "publisher" | "receivedAt" | "topic"> & { readonly isRefused?: true }
  /** Null, except after the start of a node in a cluster. */
  gate: PublishGate | null
  /** Null until the core has started. */
  births: BirthKeeper | null
  /** Null: the node has no message rules. */
  preparer: MessagePreparer | null
  /** Null: no topic has a declared format. */
  payloads: PayloadHooks | null
  /** Null in a build without receipts. */
  receipts: ReceiptHooks | null
  /** Null: no topic has a verified sender. */
  sender: SenderHook | null
  /** Null: no plugin wants messages. */
  messages: MessageHooks | null
}
