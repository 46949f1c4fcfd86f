// Takes messages to the plugins that want their topics, one plugin after the other. It runs in the turn of the
// publisher, and goes on in the turn in which a plugin responds. Each plugin gets the messages of a publisher in their
// order, because a batch goes to the next plugin only when all of it is decided. Topics that no plugin wants cost only
// one read of a cached field.
import { type HookResult, type MaybeResult, type MessageHooks, undecided } from "../../broker/publish/MessageHooks.ts"
import { type MessageLimits, propertyExcess, sizeExcess, topicExcess } from "../../broker/publish/messageLimits.ts"
import { AckMode, type Source } from "../../broker/publish/Source.ts"
import { kindOf } from "../../config/sessionIds.ts"
import { Message } from "../../mqtt/Message.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { isSystemTopic, matches } from "../../mqtt/Topic.ts"
import type { TopicName, TopicTable } from "../../mqtt/TopicTable.ts"
import type { Change } from "./calls.ts"
import { inputOf } from "./HookMessage.ts"
import type { HostedPlugin, Verdict } from "./HostedPlugin.ts"

export interface MessagePipelineParts {
  readonly topics: TopicTable
  readonly toSystemTime: (at: number) => number
  readonly limits: () => MessageLimits
  /** The plugin has failed, its policy does not let the message pass, and the publisher is not told. */
  readonly lost: (plugin: string, message: Message) => void
  readonly refused: (plugin: string, message: Message, reason: string) => void
  readonly dropped: (plugin: string, message: Message) => void
}

/** The plugins for a topic, cached in its TopicName. */
class Hooked {
  readonly all: ReadonlyArray<HostedPlugin>
  readonly plugins: ReadonlyArray<HostedPlugin>
  readonly hasThread: boolean

  constructor(all: ReadonlyArray<HostedPlugin>, plugins: ReadonlyArray<HostedPlugin>) {
    this.all = all
    this.plugins = plugins
    this.hasThread = plugins.some(({ host }) => host.takesBatches)
  }
}

/** A single message whose publisher waits for the plugins. */
interface Waiting {
  readonly asked: Message
  result: MaybeResult
  /** Set when the publisher waits. */
  wake: (() => void) | undefined
}

/**
 * Messages that plugins have published skip the hooks, also after a rewrite or a delay. Otherwise a plugin could keep
 * itself busy for ever. A client cannot pass for a plugin, because its origin is never a text.
 */
const isOfPlugin = ({ origin }: Message): boolean => typeof origin === "string" && origin.startsWith("plugin:")

/** The function of a program, and the stand-in for an unknown plugin, have no filters. They get all topics that clients can publish to. */
const isAmong = ({ isSystem, text }: TopicName, filters: ReadonlyArray<string>): boolean =>
  filters.length === 0 ? !isSystem : filters.some((filter) => matches(filter, text))

export class MessagePipeline implements MessageHooks {
  batchSize = 1
  private readonly parts: MessagePipelineParts
  private all: ReadonlyArray<HostedPlugin> = []
  /** Shared by all topics that no plugin wants. */
  private none = new Hooked([], [])
  private readonly waiting = new WeakMap<object, Waiting>()
  /** The messages that were refused because a plugin had no result, with its name. */
  private readonly failed = new WeakMap<Message, string>()

  constructor(parts: MessagePipelineParts) {
    this.parts = parts
  }

  /** The list is sorted by name. The plugins get messages in this order. */
  use(plugins: ReadonlyArray<HostedPlugin>, batchSize: number): void {
    this.batchSize = batchSize
    this.all = plugins.filter((plugin) => plugin.has("onMessage"))
    this.none = new Hooked(this.all, [])
  }

  get isWanted(): boolean {
    return this.all.length > 0
  }

  get wantsSystem(): boolean {
    return this.all.some(({ info }) => info.topics.some(isSystemTopic))
  }

  wants(topicName: TopicName): boolean {
    return this.hookedBy(topicName).plugins.length > 0
  }

  takesBatches(topicName: TopicName): boolean {
    return this.hookedBy(topicName).hasThread
  }

  run(message: Message, source: object): MaybeResult {
    const waiting = this.waiting.get(source)
    if (waiting !== undefined) {
      this.waiting.delete(source)
      // The access rules may have refused the waiting message in the meantime. Then this is the publisher's next
      // message.
      if (waiting.result !== undefined && waiting.asked === message) return waiting.result
    }
    return !this.wants(message.topicName) || isOfPlugin(message) ? message : this.runOne(message, source)
  }

  runAll(messages: ReadonlyArray<Message>, done: (results: ReadonlyArray<HookResult>) => void): void {
    this.resume(messages, [...messages], "", done)
  }

  whenDecided(source: object, done: () => void): (() => void) | undefined {
    const waiting = this.waiting.get(source)
    if (waiting === undefined || waiting.result !== undefined) return undefined
    waiting.wake = done
    return () => {
      waiting.wake = undefined
    }
  }

  refused(message: Message, outcome: number, { ackMode }: Source): void {
    const plugin = this.failed.get(message)
    if (plugin === undefined) return
    // MQTT 3 and bridges acknowledge a refused message, unless it is undecided.
    const isTold = outcome >= undecided
      ? ackMode !== AckMode.None
      : ackMode === AckMode.ReasonCode && kindOf(message.publisher) !== "bridge"
    if (message.qos === 0 || !isTold) this.parts.lost(plugin, message)
  }

  private runOne(message: Message, source: object): MaybeResult {
    const waiting: Waiting = { asked: message, result: undefined, wake: undefined }
    this.resume([message], [message], "", (results) => {
      waiting.result = results[0]
      waiting.wake?.()
    })
    if (waiting.result === undefined) this.waiting.set(source, waiting)
    return waiting.result
  }

  private hookedBy(topicName: TopicName): Hooked {
    const { hooked } = topicName
    if (hooked instanceof Hooked && hooked.all === this.all) return hooked
    const plugins = this.all.filter(({ info }) => isAmong(topicName, info.topics))
    return topicName.hooked = plugins.length === 0 ? this.none : new Hooked(this.all, plugins)
  }

  /**
   * Gives the messages to the plugin that follows the name `after`, and puts its results in their places. The plugin is
   * found by name, because a new version may have replaced it while an earlier plugin worked.
   */
  private resume(
    asked: ReadonlyArray<Message>,
    results: Array<HookResult>,
    after: string,
    done: (results: Array<HookResult>) => void
  ): void {
    const plugin = this.all.find(({ parts }) => parts.name > after)
    if (plugin === undefined) return done(results)
    let open = 1
    const onResult = (): void => {
      if (--open === 0) this.resume(asked, results, plugin.parts.name, done)
    }
    results.forEach((message, index) => {
      if (typeof message === "number" || !this.hookedBy(message.topicName).plugins.includes(plugin)) return
      open++
      plugin.ask({ hook: "onMessage", input: inputOf(message, this.parts.toSystemTime) }, message.origin, (verdict) => {
        if (verdict._tag === "Refuse" && verdict.isFailure) this.failed.set(asked[index] ?? message, plugin.parts.name)
        results[index] = this.apply(plugin, message, verdict)
        onResult()
      })
    })
    onResult()
  }

  /** Returns the message to pass on, or the reason code for its publisher. */
  private apply(plugin: HostedPlugin, message: Message, verdict: Verdict): HookResult {
    switch (verdict._tag) {
      case "Pass":
      case "Tenant":
        return message
      case "Drop":
        this.parts.dropped(plugin.parts.name, message)
        if (verdict.isFailure === true) this.parts.lost(plugin.parts.name, message)
        return ReasonCode.Success
      case "Refuse":
        this.parts.refused(plugin.parts.name, message, verdict.reason)
        return (verdict.reasonCode ?? ReasonCode.ImplementationSpecificError) + (verdict.isUndecided ? undecided : 0)
      case "Change":
        try {
          return this.changed(message, verdict.change)
        } catch (error) {
          if (!(error instanceof ProtocolError)) throw error
          this.parts.refused(plugin.parts.name, message, error.message)
          // PUBACK has no reason code for a packet that is too large.
          const { reasonCode } = error
          return reasonCode === ReasonCode.PacketTooLarge ? ReasonCode.ImplementationSpecificError : reasonCode
        }
    }
  }

  /** Throws ProtocolError if the change takes the message above a limit. */
  private changed(message: Message, change: Change): Message {
    const { payload, properties, qos, retain, topic } = change
    const made = Message.make({
      topic: topic === undefined ? message.topicName : this.parts.topics.of(topic),
      payload: payload ?? message.payload,
      qos: qos ?? message.qos,
      retain: retain ?? message.retain,
      publisher: message.origin,
      properties: properties === undefined ? message.properties : { ...message.properties, ...properties },
      now: message.receivedAt
    })
    // A mount point may have taken the topic above a limit already, so only a new topic is checked.
    const limits = this.parts.limits()
    const deep = made.topic === message.topic ? undefined : topicExcess(made, limits)
    if (deep !== undefined) throw new ProtocolError(ReasonCode.TopicNameInvalid, "", `after the change ${deep}`)
    const text = properties === undefined ? undefined : propertyExcess(made, limits)
    if (text !== undefined) {
      throw new ProtocolError(ReasonCode.ImplementationSpecificError, "", `after the change ${text}`)
    }
    const large = sizeExcess(made, limits)
    if (large !== undefined) throw new ProtocolError(ReasonCode.PacketTooLarge, "", `after the change ${large}`)
    made.mark = message.mark
    return made
  }
}
