// The channel "mqtt": publishes the JSON of a notification on a topic of this broker, with QoS 1. It waits for no
// commit, so connected subscribers also hear of a store that is full or fails.
import { Effect } from "effect"
import { wellFormedJson } from "../../../../base/std/text.ts"
import { PublishQueue } from "../../../../broker/publish/PublishQueue.ts"
import { brokerSource } from "../../../../broker/publish/Source.ts"
import { notificationPublisher } from "../../../../config/sessionIds.ts"
import { Message } from "../../../../mqtt/Message.ts"
import { ChannelFailed, type Notification } from "../Channel.ts"
import { notificationJson } from "./notificationJson.ts"
import { timedOut, timeLimitMillis } from "./openWeb.ts"
import { type OpenChannel, wrongSetting } from "./readChannel.ts"

/** Subscribers may be small devices. */
const maxBytes = 64 * 1024
/** The notifications that may wait for a plugin or a message rule. */
const queueCapacity = 10

const properties = { payloadFormatIndicator: 1, contentType: "application/json" } as const

export const open: OpenChannel = ({ name, topic }, host) =>
  Effect.sync(() => {
    const { core } = host
    if (core === undefined) return { send: () => Effect.fail(wrongSetting(`channels.${name}`, "no broker runs")) }
    const { scheduler } = core
    const queue = new PublishQueue(core, brokerSource, queueCapacity)
    const publish = (notification: Notification) =>
      Effect.callback<void, ChannelFailed>((resume) => {
        const payload = wellFormedJson(notificationJson(notification, host, maxBytes))
        const parts = { topic, payload, qos: 1, retain: false, publisher: notificationPublisher, properties } as const
        const run = () =>
          queue.push(Message.make({ ...parts, now: scheduler.now }), ({ reasonCode, receivers }) => {
            const message = reasonCode >= 0x80
              ? `the broker has refused the message (reason code 0x${reasonCode.toString(16)}). Check the plugins`
              : receivers === 0 && notification.isTest
              ? `nobody has subscribed to ${topic}`
              : undefined
            resume(
              message === undefined ? Effect.void : Effect.fail(new ChannelFailed({ message, isPermanent: false }))
            )
          })
        scheduler.enqueue({ run })
      }).pipe(Effect.timeoutOrElse({ duration: timeLimitMillis, orElse: () => Effect.fail(timedOut("a plugin")) }))
    return { send: publish }
  })
