// Keeps the births of Sparkplug B that are published on this node, for the dashboard and for message rules.
// Invariant: a birth is known before any subscriber or message rule of this node gets it.
import type { SparkplugSettings } from "../config/sections/sparkplug.ts"
import type { Counters } from "../metrics/Counters.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { Message } from "../mqtt/Message.ts"
import { type Birth, Births } from "../mqtt/sparkplug/Births.ts"
import { certificateOf, sparkplugTopic } from "../mqtt/sparkplug/sparkplugTopic.ts"
import { validateTopicName } from "../mqtt/Topic.ts"
import type { Scheduler } from "../otp/Scheduler.ts"
import { noRemoteRoutes } from "../router/RemoteRoutes.ts"
import type { Router } from "../router/Router.ts"
import type { Subscriber, Subscription } from "../router/Subscriber.ts"
import type { BirthKeeper } from "./MessageHooks.ts"
import { PublishQueue, type PublishQueueParts } from "./PublishQueue.ts"
import { brokerSource } from "./Source.ts"

export interface SparkplugBirthsParts extends PublishQueueParts {
  readonly counters: Counters
  readonly log: Pick<EventLog, "warning">
  readonly router: Router
  readonly scheduler: Scheduler
  readonly settings: () => SparkplugSettings
}

/** This many certificates may wait for a step of `publish`. */
const queueCapacity = 10_000

const subscriptionTo = (filter: string): Subscription => ({
  topicFilter: filter,
  filter,
  group: undefined,
  local: false,
  qos: 0,
  noLocal: false,
  retainAsPublished: false,
  retainHandling: 2,
  subscriptionIdentifier: 0
})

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
  private followed: ReadonlyArray<string> = []

  constructor(parts: SparkplugBirthsParts) {
    const { counters, log, settings } = this.parts = parts
    this.certificates = new PublishQueue(parts, brokerSource, queueCapacity)
    this.births = new Births({
      maxBytes: () => settings().birthsMemory,
      onForgotten: (topic) => {
        counters.sparkplug_births_forgotten_total++
        log.warning("Sparkplug birth forgotten", { topic, limit: "sparkplug.births_memory" })
      },
      onUnreadable: (topic, { message }) => log.warning("Sparkplug birth cannot be read", { topic, reason: message })
    })
  }

  published(birth: Message): void {
    const { scheduler, settings } = this.parts
    this.remember(birth)
    // `publish` is still at work on the birth itself.
    if (settings().retainBirths) scheduler.enqueue({ run: () => this.retain(birth) })
  }

  of(topic: string): Birth | undefined {
    const birthTopic = sparkplugTopic(topic)?.birthTopic
    return birthTopic === undefined ? undefined : this.births.of(birthTopic)
  }

  follow(filters: ReadonlyArray<string>): void {
    const { followed, parts: { log, router }, subscriber } = this
    if (router.remote === noRemoteRoutes || filters.length + followed.length === 0) return
    const subscriptions = filters.map(subscriptionTo)
    this.followed = filters
    router.others.set(subscriber, subscriptions)
    router.unsubscribe(subscriber, followed.filter((filter) => !filters.includes(filter)), () => {})
    if (!router.subscribe(subscriber, subscriptions, () => {})) {
      log.warning("Sparkplug births of other nodes are not followed", { limit: "router.mailbox_capacity" })
    }
  }

  private remember({ payload, receivedAt, topic }: Message): void {
    this.births.remember(topic, payload, Math.round(this.parts.scheduler.clock.toSystemTime(receivedAt)))
  }

  private retain({ payload, topic: birthTopic }: Message): void {
    const topic = certificateOf(birthTopic)
    if (!validateTopicName(topic)) {
      return this.parts.log.warning("Sparkplug birth not retained: its topic is too long", {})
    }
    const { now } = this.parts.scheduler
    this.certificates.push(Message.make({ topic, payload, qos: 1, retain: true, publisher: "", properties: null, now }))
  }
}
