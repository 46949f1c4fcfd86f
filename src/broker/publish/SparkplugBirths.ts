// Keeps the births of Sparkplug B that are published on this node, for the dashboard and for message rules.
// A birth is known before any subscriber or message rule of this node gets it. A retained copy is
// that of the last birth.
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { SparkplugSettings } from "../../config/sections/sparkplug.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { strangersCauseIt } from "../../metrics/generalAlerts.ts"
import type { Ledger } from "../../metrics/ledger/Ledger.ts"
import { messageOwner, originWithOwner } from "../../metrics/ledger/Owner.ts"
import { Message } from "../../mqtt/Message.ts"
import { certificateOf, sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import type { Retainer } from "../retain/Retainer.ts"
import { noRemoteRoutes } from "../router/RemoteRoutes.ts"
import type { Subscriber } from "../router/Route.ts"
import type { Router } from "../router/Router.ts"
import { ownSubscription } from "../router/Subscription.ts"
import { keepingLimit } from "./alerts.ts"
import { type Birth, Births, type KeptBirth } from "./Births.ts"
import type { BirthKeeper } from "./MessageHooks.ts"
import { PublishQueue, type PublishQueueParts } from "./PublishQueue.ts"
import { brokerSource } from "./Source.ts"

export interface SparkplugBirthsParts extends PublishQueueParts {
  readonly counters: Counters
  readonly ledger: Ledger
  readonly log: Pick<EventLog, "warning">
  readonly retainer: Pick<Retainer, "get" | "limitFor">
  readonly router: Router
  readonly scheduler: Scheduler
  readonly settings: () => SparkplugSettings
}

/** This many certificates may wait for a step of `publish`. */
const queueCapacity = 10_000
/** A copy from another node may seem this much later than its birth. */
const copyLeewayMillis = 1_000

export class SparkplugBirths implements BirthKeeper {
  private readonly parts: SparkplugBirthsParts
  private readonly births: Births
  private readonly certificates: PublishQueue
  private readonly subscriber: Subscriber = {
    // The router does not count the subscriptions of such an id as those of a client.
    clientId: "rule:sparkplug:births",
    connected: true,
    deliver: (birth) => this.remember(birth)
  }
  /** A copy is read once. Otherwise each message would read a birth again for which there is no memory. */
  private readonly spentCopies = new WeakSet<Message>()
  private followed: ReadonlyArray<string> = []

  constructor(parts: SparkplugBirthsParts) {
    const { counters, ledger, log, settings } = this.parts = parts
    this.certificates = new PublishQueue(parts, brokerSource, queueCapacity)
    this.births = new Births({
      maxBytes: () => settings().birthsMemory,
      tally: ledger.held.birth_bytes,
      onForgotten: (topic, { owner }) => {
        counters.sparkplug_births_forgotten_total++
        log.warning("Sparkplug birth forgotten", { topic, owner, limit: "sparkplug.births_memory" }, keepingLimit)
      },
      onUnreadable: (topic, { message }) =>
        log.warning("Sparkplug birth cannot be read", { topic, reason: message }, strangersCauseIt)
    })
  }

  published(birth: Message): void {
    const { scheduler, settings } = this.parts
    this.remember(birth)
    // `publish` is still at work on the birth itself.
    if (settings().retainBirths || this.copyOf(birth.topic) !== undefined) {
      scheduler.enqueue({ run: () => this.retain(birth) })
    }
  }

  of(topic: string): Birth | undefined {
    const birthTopic = sparkplugTopic(topic)?.birthTopic
    if (birthTopic === undefined) return undefined
    const known = this.births.of(birthTopic)
    const copy = this.parts.settings().retainBirths ? this.copyOf(birthTopic) : undefined
    if (copy === undefined || this.spentCopies.has(copy)) return known
    // The copy stands in for a birth that this node has missed, as before its start. It has lost its publisher, so
    // its topic takes that place.
    const at = this.timeOf(copy)
    const isOriginal = known !== undefined && known.payer.publisher !== birthTopic
    if (isOriginal && at <= known.at + copyLeewayMillis) return known
    this.spentCopies.add(copy)
    this.births.remember(birthTopic, copy.payload, at, { owner: messageOwner(copy), publisher: birthTopic })
    return this.births.of(birthTopic)
  }

  all(): ReadonlyArray<KeptBirth> {
    return this.births.all()
  }

  forget(birth: KeptBirth): void {
    this.births.forget(birth)
  }

  follow(filters: ReadonlyArray<string>): void {
    const { followed, parts: { log, router }, subscriber } = this
    if (router.remote === noRemoteRoutes || filters.length + followed.length === 0) return
    const subscriptions = filters.map((filter) => ownSubscription(filter))
    this.followed = filters
    router.others.set(subscriber, subscriptions)
    router.unsubscribe(subscriber, followed.filter((filter) => !filters.includes(filter)), () => {})
    if (!router.subscribe(subscriber, subscriptions, () => {})) {
      log.warning(
        "Sparkplug births of other nodes are not followed",
        { limit: "router.mailbox_capacity" },
        keepingLimit
      )
    }
  }

  private remember(birth: Message): void {
    const { payload, publisher, topic } = birth
    const outdated = this.copyOf(topic)
    if (outdated !== undefined) this.spentCopies.add(outdated)
    this.births.remember(topic, payload, this.timeOf(birth), { owner: messageOwner(birth), publisher })
  }

  private timeOf({ receivedAt }: Message): number {
    return Math.round(this.parts.scheduler.clock.toSystemTime(receivedAt))
  }

  /** Only the broker's own copies count. A client may have the right for their topic, but not for that of the birth. */
  private copyOf(birthTopic: string): Message | undefined {
    const copy = this.parts.retainer.get(certificateOf(birthTopic))
    return copy?.publisher === "" ? copy : undefined
  }

  private retain(birth: Message): void {
    const { payload, receivedAt: now, topic: birthTopic } = birth
    const { log, retainer, settings } = this.parts
    const topic = certificateOf(birthTopic)
    if (!validateTopicName(topic)) {
      return log.warning("Sparkplug birth not retained: its topic is too long", {}, strangersCauseIt)
    }
    const publisher = originWithOwner("", messageOwner(birth))
    const fields = { topic, qos: 1, retain: true, publisher, properties: null, now } as const
    const copy = settings().retainBirths ? Message.make({ ...fields, payload }) : undefined
    // The copy of the former birth would give wrong names.
    if ((copy === undefined || retainer.limitFor(copy) !== undefined) && this.copyOf(birthTopic) !== undefined) {
      this.certificates.push(Message.make({ ...fields, payload: "" }))
    }
    if (copy !== undefined) this.certificates.push(copy)
  }
}
