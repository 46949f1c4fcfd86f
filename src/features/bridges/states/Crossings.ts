// The topics that both brokers have changed at the same time, so that each may have ended with the value of the other.
// The bridge sends the value that this broker has back to the remote broker. Plain state of one Bridge. The first topics
// are also in the BridgeRegister, so they are resolved after a restart and on another node too.
// Invariant: a topic stays until the remote broker has read that value, or has published a later one.
import type { BridgeRegister } from "../../../broker/session/bridges/BridgeRegister.ts"
import type { BridgeSession } from "../../../broker/session/bridges/BridgeSession.ts"
import { deletionOf } from "../../../broker/session/outgoing/RetainedDeliveries.ts"
import { Message } from "../../../mqtt/Message.ts"
import { validateTopicName } from "../../../mqtt/Topic.ts"

/** Limit of the topics in memory, and of the characters of those in the register. */
const maxCrossings = 100_000
const maxStoredCharacters = 16 * 1024
/** The register has a list with this separator. Each topic follows a "-" for a deletion, or a "+". */
const separator = "\0"

interface Crossing {
  /** True if the last message of the remote broker has deleted the value. */
  readonly isDeletion: boolean
  /** A topic waits for one round, in which a topic that changes often gets a later value anyway. */
  step: "new" | "waiting" | "sent"
}

/** The same value as a new message, which no broker drops as a duplicate. It expires at the same time. */
export const anew = (message: Message, now: number): Message => {
  const { expiresAt, origin: publisher, payload, properties: given, qos, topicName: topic } = message
  const messageExpiryInterval = Math.max(1, Math.ceil((expiresAt - now) / 1000))
  const properties = expiresAt === 0 ? given : { ...given, messageExpiryInterval }
  return Message.make({ topic, payload, qos, retain: true, publisher, properties, now })
}

export class Crossings {
  private readonly byTopic = new Map<string, Crossing>()
  private readonly bridge: string
  private readonly register: BridgeRegister

  constructor(bridge: string, register: BridgeRegister) {
    this.bridge = bridge
    this.register = register
  }

  get size(): number {
    return this.byTopic.size
  }

  has(topic: string): boolean {
    return this.byTopic.has(topic)
  }

  /** A connection begins. What the last one has sent may be lost. */
  begin(): void {
    for (const crossing of this.byTopic.values()) crossing.step = "new"
    for (const entry of this.register.crossingsOf(this.bridge).split(separator)) {
      const topic = entry.slice(1)
      if (topic === "" || this.has(topic) || !validateTopicName(topic)) continue
      this.byTopic.set(topic, { isDeletion: entry.startsWith("-"), step: "new" })
    }
  }

  add({ payloadLength, topic }: Message): void {
    const { byTopic } = this
    const [before, isDeletion] = [byTopic.get(topic), payloadLength === 0]
    if (before === undefined && byTopic.size >= maxCrossings) return
    byTopic.set(topic, { isDeletion, step: "new" })
    if (before?.isDeletion !== isDeletion) this.save()
  }

  delete(topic: string): void {
    if (this.byTopic.delete(topic)) this.save()
  }

  clear(): void {
    this.byTopic.clear()
    this.save()
  }

  /** Call this each time that the remote broker has read all that the session has sent. */
  advance(session: BridgeSession, now: number): void {
    for (const [topic, crossing] of this.byTopic) {
      const { isDeletion, step } = crossing
      crossing.step = step === "new" ? "waiting" : "sent"
      if (step === "sent") this.byTopic.delete(topic)
      if (step !== "waiting") continue
      const current = session.retainedOn(topic)
      if (current !== undefined) session.send(anew(current, now))
      else if (isDeletion) session.send(deletionOf(topic, now))
    }
    this.save()
  }

  private save(): void {
    const entries: Array<string> = []
    let characters = 0
    for (const [topic, { isDeletion }] of this.byTopic) {
      if ((characters += topic.length + 2) > maxStoredCharacters) break
      entries.push(`${isDeletion ? "-" : "+"}${topic}`)
    }
    this.register.setCrossings(this.bridge, entries.join(separator))
  }
}
