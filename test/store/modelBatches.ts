// Makes random batches of changes such as a broker commits, for model.long.deno-release.test.ts.
// Invariant: all choices follow from the seed and from the content of the memory engine.
import { type Changes, DeliveryState, type GrowingChanges, growingChanges } from "../../src/store/Engine.ts"
import type { Random } from "../mqtt/generators.ts"
import { takeOne } from "../product/property/histories.ts"
import type { StoreContent } from "../support/storeContent.ts"
import { delivery, message, session, subscription, whole } from "./rows.ts"

const names = ["a", "a/#", "b/+/c", "größe/\u{1F600}", "$share/g/a", "x".repeat(3_000)]
const { AwaitingPuback, AwaitingPubcomp, AwaitingPubrec, Queued } = DeliveryState

export class RandomBatches {
  /** The highest numbers so far. They are never used again. */
  readonly highest = { session: 0, message: 0 }
  private readonly random: Random
  /** The last sequence that each session has used. */
  private readonly sequences = new Map<number, number>()
  /** The broker may still deliver these messages, also if the store has deleted them in the meantime. */
  private recent = []
  private batch: GrowingChanges = growingChanges()
  private now = 0

  constructor(random: Random) {
    this.random = random
  }

  /** A broker that starts continues after the last delivery that is left, so it uses sequences again. */
  restart({ sessions }: StoreContent): void {
    for (const { lastSequence, row } of sessions) this.sequences.set(row.session, lastSequence)
    this.recent = []
  }

  next({ sessions }: StoreContent, now: number): Changes {
    const { random } = this
    const batch = this.batch = growingChanges()
    this.now = now
    if (random.chance(20)) return batch
    const living = sessions.map(({ row }) => row.session)
    // The first session sleeps: it stays, and it rarely acknowledges anything.
    const [sleeper = 1] = living
    while (living.length > 2 + random.below(12)) batch.sessionsEnded.push(...living.splice(1 + random.below(2), 1))
    while (living.length === 0 || random.chance(4)) {
      living.push(this.highest.session += 1 + random.below(2))
      batch.sessions.push(this.sessionRow(this.highest.session))
    }
    for (const number of living) this.changeSession(number)
    for (let count = random.one([0, 1, 1, 3, 10, 40]); count > 0; count--) this.publish(living)
    for (const { deliveries, row } of sessions) {
      if (living.includes(row.session) && random.chance(row.session === sleeper ? 30 : 2)) this.progress(deliveries)
    }
    while (random.chance(2)) {
      const { message: _, ...content } = this.messageRow(0)
      batch.retained.push({
        topic: this.key(),
        message: random.chance(4) ? null : { ...content, ...random.chance(2) && { owner: "user größe" } }
      })
    }
    while (random.chance(3)) {
      const value = random.chance(4) ? null : this.bytes()
      batch.records.push({ kind: random.one(["user", "ban", "größe"]), key: this.key(), value })
    }
    return batch
  }

  private key(): string {
    return this.random.chance(4) ? this.random.one(names) : `key/${this.random.below(12)}`
  }

  /** Mostly a few bytes. The largest size is more than a page of deliveries may have. */
  private bytes(): Uint8Array {
    const { random } = this
    const sizes = random.chance(400) ? [1_100_000] : random.chance(15) ? [1_024, 1_025, 5_000, 70_000] : [0, 1, 20, 90]
    return new Uint8Array(Buffer.alloc(random.one(sizes), random.bytes(13)))
  }

  private sessionRow(number: number) {
    const { now, random } = this
    return random.one([
      session(number),
      session(number, { connected: false, expiresAt: now + 1_000, userName: null }),
      session(number, { owner: "address 10.0.0.7" }),
      session(number, { owner: 'user "ä"]', will: { packet: this.bytes(), delaySeconds: 0, dueAt: now, by: '["a"]' } }),
      session(number, {
        expirySetting: random.one([null, 0, Infinity]),
        leftAt: now,
        staleFrom: 65,
        reachesTenants: random.chance(2)
      }),
      session(number, { outdated: true, will: { packet: this.bytes(), delaySeconds: 5, dueAt: now } }),
      { ...whole, session: number }
    ])
  }

  private messageRow(number: number) {
    const { now, random } = this
    return message(number, {
      packet: this.bytes(),
      shape: random.below(256),
      publisher: random.one(["", "publisher", "größe"]),
      receivedAt: now,
      expiresAt: random.chance(4) ? now + 1 + random.below(10) : 0
    })
  }

  private queuedRow(number: number) {
    const { now, random } = this
    return {
      ...this.messageRow(number),
      ...random.chance(2) && { id: { node: "a@größe", epoch: now, sequence: number } },
      ...random.chance(6) && { attempts: { count: 1 + random.below(300), reason: "timeout", mountLength: -1 } }
    }
  }

  private changeSession(number: number): void {
    const { batch, now, random } = this
    if (random.chance(10)) batch.sessions.push(this.sessionRow(number))
    if (random.chance(10)) batch.unsubscriptions.push({ session: number, topicFilter: random.one(names) })
    if (random.chance(6)) {
      batch.subscriptions.push(subscription(number, random.one(names), {
        qos: random.one([0, 1, 2]),
        noLocal: random.chance(2),
        retainAsPublished: random.chance(2),
        retainHandling: random.one([0, 1, 2]),
        subscriptionIdentifier: random.one([0, 268_435_455]),
        ...random.chance(3) && { bookmark: `a/# ${now}` }
      }))
    }
    if (random.chance(6)) {
      const packetIdentifier = random.one([1, 2, 65_535])
      batch.awaitingPubrel.push({ session: number, packetIdentifier, digest: random.one([null, now | 0]) })
    }
  }

  /** Adds a message for one, some or all sessions. Sometimes it is a message of an earlier batch. */
  private publish(living: ReadonlyArray<number>): void {
    const { batch, random } = this
    const isOld = this.recent.length > 0 && random.chance(8)
    const row = isOld ? random.one(this.recent) : this.queuedRow(this.highest.message += random.one([1, 1, 1, 300]))
    if (!isOld && this.recent.push(row) > 50) takeOne(random, this.recent)
    if (!batch.messages.includes(row)) batch.messages.push(row)
    for (const number of random.shuffled(living).slice(0, random.one([1, 1, 1, 2, living.length]))) {
      // Deliveries that finish before their commit leave gaps.
      const sequence = (this.sequences.get(number) ?? 0) + random.one([1, 1, 1, 1, 2, 200])
      this.sequences.set(number, sequence)
      const qos = random.one([1, 1, 2])
      batch.deliveries.push(delivery(number, sequence, row.message, {
        qos,
        retain: random.chance(8),
        topicFilter: random.chance(8) ? random.one(names) : "a/#",
        subscriptionIdentifiers: random.chance(8) ? [1, 268_435_455] : [],
        ...random.chance(4) ? this.nextState({ qos, state: Queued }) : {}
      }))
    }
  }

  private nextState({ packetIdentifier = 0, qos, state }) {
    return state === AwaitingPubrec
      ? { state: AwaitingPubcomp, packetIdentifier }
      : { state: qos === 1 ? AwaitingPuback : AwaitingPubrec, packetIdentifier: 1 + this.random.below(65_535) }
  }

  /** Sends, acknowledges, drops or expires stored deliveries of one session. */
  private progress(stored: StoreContent["sessions"][number]["deliveries"]): void {
    const { batch, now, random } = this
    const some = 1 + random.below(stored.length)
    const acknowledgedInOrder = stored.slice(0, some)
    const acknowledgedOutOfOrder = random.shuffled(stored).slice(0, some >> 1)
    const droppedAsOldest = stored.filter(({ state }) => state === Queued).slice(0, some >> 1)
    const expired = stored.filter(({ stored: { expiresAt } }) => expiresAt !== 0 && expiresAt <= now)
    const done = random.one([[], stored, acknowledgedInOrder, acknowledgedOutOfOrder, droppedAsOldest, expired])
    for (const { sequence, session } of done) batch.deliveriesDone.push({ session, sequence })
    for (const row of stored.filter((one) => !done.includes(one)).slice(0, random.below(8))) {
      if (row.state === AwaitingPubcomp || random.chance(3)) continue
      batch.deliveryStates.push({ session: row.session, sequence: row.sequence, ...this.nextState(row) })
    }
    // The broker may report the end of a delivery that is gone already.
    const [first] = stored
    if (first?.sequence > 1 && random.chance(10)) {
      batch.deliveriesDone.push({ session: first.session, sequence: first.sequence - 1 })
    }
  }
}
