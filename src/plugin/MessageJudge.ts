// Takes each message to the plugins that want its topic, one after the other. The publish step calls it.
// Invariants: a publisher gets its answers in the order of its messages, because it waits for each answer. Topics that
// no plugin wants cost only one read of a cached field.
import { Message } from "../mqtt/Message.ts"
import { ProtocolError } from "../mqtt/ProtocolError.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import { isSystemTopic, matches } from "../mqtt/Topic.ts"
import type { TopicName, TopicTable } from "../mqtt/TopicTable.ts"
import type { Judged, MessageHooks } from "../publish/MessageHooks.ts"
import type { Change, MessageInput } from "./calls.ts"
import type { HostedPlugin, Verdict } from "./HostedPlugin.ts"

export interface MessageJudgeParts {
  readonly topics: TopicTable
  readonly toSystemTime: (at: number) => number
  /** The checked user name of a connected client. */
  readonly userNameOf: (clientId: string) => string | undefined
  readonly refused: (plugin: string, message: Message, reason: string) => void
}

/** The plugins for a topic, cached in its TopicName. */
class Hooked {
  readonly all: ReadonlyArray<HostedPlugin>
  /** The plugins that want the topic. */
  readonly plugins: ReadonlyArray<HostedPlugin>

  constructor(all: ReadonlyArray<HostedPlugin>, plugins: ReadonlyArray<HostedPlugin>) {
    this.all = all
    this.plugins = plugins
  }
}

/** The way of one message through the plugins. */
interface Judgement {
  readonly asked: Message
  judged: Judged
  /** Set when the publisher waits. */
  wake: (() => void) | undefined
}

export class MessageJudge implements MessageHooks {
  private readonly parts: MessageJudgeParts
  private all: ReadonlyArray<HostedPlugin> = []
  /** Shared by all topics that no plugin wants. */
  private none = new Hooked([], [])
  private readonly waiting = new WeakMap<object, Judgement>()
  /** Messages that plugins have published skip the hooks. Otherwise a plugin could keep itself busy for ever. */
  private readonly own = new WeakSet<Message>()

  constructor(parts: MessageJudgeParts) {
    this.parts = parts
  }

  /** The plugins get messages in the order of this list. */
  use(plugins: ReadonlyArray<HostedPlugin>): void {
    this.all = plugins.filter((plugin) => plugin.has("onMessage"))
    this.none = new Hooked(this.all, [])
  }

  get isWanted(): boolean {
    return this.all.length > 0
  }

  get wantsSystem(): boolean {
    return this.all.some(({ facts }) => facts.topics.some(isSystemTopic))
  }

  /** The message is from a plugin, so no plugin gets it. */
  passes(message: Message): void {
    this.own.add(message)
  }

  wants(topicName: TopicName): boolean {
    return this.hookedBy(topicName).length > 0
  }

  judge(message: Message, source: object): Judged {
    const plugins = this.hookedBy(message.topicName)
    const waiting = this.waiting.get(source)
    if (waiting !== undefined) {
      this.waiting.delete(source)
      // The access rules may have refused the waiting message in the meantime. Then this is the publisher's next
      // message.
      if (waiting.judged !== undefined && isSame(waiting.asked, message)) return waiting.judged
    }
    if (plugins.length === 0 || this.own.has(message)) return message
    const judgement: Judgement = { asked: message, judged: undefined, wake: undefined }
    this.goOn(judgement, message, plugins, 0)
    if (judgement.judged === undefined) this.waiting.set(source, judgement)
    return judgement.judged
  }

  whenAnswered(source: object, done: () => void): (() => void) | undefined {
    const judgement = this.waiting.get(source)
    if (judgement === undefined || judgement.judged !== undefined) return undefined
    judgement.wake = done
    return () => {
      judgement.wake = undefined
    }
  }

  private hookedBy(topicName: TopicName): ReadonlyArray<HostedPlugin> {
    const { hooked } = topicName
    if (hooked instanceof Hooked && hooked.all === this.all) return hooked.plugins
    const plugins = this.all.filter(({ facts }) => facts.topics.some((filter) => matches(filter, topicName.text)))
    topicName.hooked = plugins.length === 0 ? this.none : new Hooked(this.all, plugins)
    return plugins
  }

  private goOn(judgement: Judgement, message: Message, plugins: ReadonlyArray<HostedPlugin>, index: number): void {
    const plugin = plugins[index]
    if (plugin === undefined) return finish(judgement, message)
    plugin.ask({ hook: "onMessage", input: this.inputOf(message) }, (verdict) => {
      const next = this.apply(plugin, message, verdict)
      if (typeof next === "number") return finish(judgement, next)
      if (next.topic === message.topic) return this.goOn(judgement, next, plugins, index + 1)
      // After a change of the topic, the remaining plugins are selected by the new topic.
      const later = this.all.slice(this.all.indexOf(plugin) + 1)
      this.goOn(judgement, next, this.hookedBy(next.topicName).filter((one) => later.includes(one)), 0)
    })
  }

  /** Returns the message to pass on, or the reason code for its publisher. */
  private apply(plugin: HostedPlugin, message: Message, verdict: Verdict): Message | number {
    switch (verdict._tag) {
      case "Pass":
        return message
      case "Drop":
        return ReasonCode.Success
      case "Refuse":
        this.parts.refused(plugin.parts.name, message, verdict.reason)
        return verdict.reasonCode ?? ReasonCode.ImplementationSpecificError
      case "Change":
        try {
          return this.changed(message, verdict.change)
        } catch (error) {
          if (!(error instanceof ProtocolError)) throw error
          this.parts.refused(plugin.parts.name, message, error.message)
          return error.reasonCode
        }
    }
  }

  /** Throws ProtocolError if the message cannot be written as a packet. */
  private changed(message: Message, change: Change): Message {
    const { payload, properties, qos, retain, topic } = change
    const made = Message.make({
      topic: topic === undefined ? message.topicName : this.parts.topics.of(topic),
      payload: payload ?? message.payload,
      qos: qos ?? message.qos,
      retain: retain ?? message.retain,
      publisher: message.publisher,
      properties: properties === undefined ? message.properties : { ...message.properties, ...properties },
      now: message.receivedAt
    })
    made.mark = message.mark
    return made
  }

  private inputOf(message: Message): MessageInput {
    const { payload, properties, publisher, qos, receivedAt, retain, topic } = message
    return {
      topic,
      payload,
      qos,
      retain,
      clientId: publisher,
      userName: publisher === "" ? undefined : this.parts.userNameOf(publisher),
      receivedAt: Math.round(this.parts.toSystemTime(receivedAt)),
      properties
    }
  }
}

const finish = (judgement: Judgement, judged: Message | number): void => {
  judgement.judged = judged
  judgement.wake?.()
}

/** A client's packet is decoded again after the wait, so the objects may differ. */
const isSame = (one: Message, other: Message): boolean =>
  one === other || one.buffer.compare(other.buffer, other.start, other.end, one.start, one.end) === 0
