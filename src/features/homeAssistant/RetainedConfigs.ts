// Keeps the retained discovery messages as they should be. It publishes only differences, so a restart writes nothing.
// Home Assistant removes an entity only if it sees its message go. So a message stays until Home Assistant is there.
// Invariant: the list of announced.ts covers each retained message of this part. All times are in ms.
import { PublishQueue } from "../../broker/publish/PublishQueue.ts"
import { brokerSource } from "../../broker/publish/Source.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { Message } from "../../mqtt/Message.ts"
import { type Announced, announcedIn, announcedTopic, isOwn, publisher } from "./announced.ts"
import { brokerConfigTopic, clientIdOfConfig, sensorConfigFilter } from "./discovery.ts"

/** A burst must fit into the queue of Home Assistant. */
const changesAtOnce = 200
/** A limit, a plugin or another publisher may undo a change. */
const retryMillis = 60_000
/** After this time, messages are removed although no Home Assistant has come. */
const patienceMillis = 86_400_000

export class RetainedConfigs {
  private readonly core: Parts<"counters" | "retainer" | "rewriter" | "scheduler">
  private readonly queue: PublishQueue
  /** The recent changes, by topic. */
  private readonly tried = new Map<string, { readonly payload: string; readonly at: number }>()
  private readonly clientIds = new WeakMap<Message, string | undefined>()
  private waitsSince: number | undefined

  constructor(core: RetainedConfigs["core"]) {
    this.core = core
    this.queue = new PublishQueue({ ...core, publish: core.rewriter.direct }, brokerSource, changesAtOnce)
  }

  withSensor(place: Announced): ReadonlyArray<string> {
    return this.ownMessages(sensorConfigFilter(place)).flatMap((message) => {
      if (!this.clientIds.has(message)) this.clientIds.set(message, clientIdOfConfig(message.payload.toString()))
      return this.clientIds.get(message) ?? []
    })
  }

  /** `wanted` has the payloads by topic, for the place `current`. `discovered` are broker IDs. */
  update(current: Announced | undefined, wanted: ReadonlyMap<string, string>, discovered: ReadonlySet<string>): void {
    const { retainer, scheduler: { now } } = this.core
    const isOverdue = now - (this.waitsSince ?? now) >= patienceMillis
    const places = current === undefined ? [] : [current]
    const removals: Array<readonly [string, string]> = []
    let isWaiting = false
    for (const place of announcedIn(retainer)) {
      // The broker's device goes last, because its state topic shows that Home Assistant is there.
      const stale = [sensorConfigFilter(place), brokerConfigTopic(place)].flatMap((filter) => this.ownMessages(filter))
        .filter(({ topic }) => !wanted.has(topic))
      if (stale.length === 0) continue
      if (place.id !== current?.id || place.prefix !== current.prefix) places.push(place)
      if (isOverdue || discovered.has(place.id)) removals.push(...stale.map(({ topic }) => [topic, ""] as const))
      else isWaiting = true
    }
    this.waitsSince = isWaiting || removals.length > 0 ? this.waitsSince ?? now : undefined
    const list = places.length === 0 ? "" : JSON.stringify(places.map(({ id, prefix }) => ({ prefix, id })))
    this.publish([[announcedTopic, list], ...removals, ...wanted])
  }

  private publish(changes: ReadonlyArray<readonly [topic: string, payload: string]>): void {
    const { retainer, scheduler: { now } } = this.core
    for (const [topic, { at }] of this.tried) if (now - at >= retryMillis) this.tried.delete(topic)
    let room = changesAtOnce - this.queue.size
    for (const [topic, payload] of changes) {
      const held = retainer.get(topic)
      const isDone = (isOwn(held) ? held.payload.toString() : "") === payload
      if (isDone || this.tried.get(topic)?.payload === payload) continue
      if (room-- <= 0) return
      this.tried.set(topic, { payload, at: now })
      const message = Message.make({ topic, payload, qos: 1, retain: true, publisher, properties: null, now })
      // No plugin may change the list, which the next start reads.
      if (topic === announcedTopic) retainer.store(message)
      else this.queue.push(message)
    }
  }

  private ownMessages(filter: string): ReadonlyArray<Message> {
    const found: Array<Message> = []
    // A client can retain any number of messages here.
    for (let cursor = this.core.retainer.cursor(filter), steps = 0; !cursor.done && steps < 20_000; steps++) {
      const message = cursor.next(20)
      if (isOwn(message)) found.push(message)
    }
    return found
  }
}
