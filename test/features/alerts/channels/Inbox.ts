// A webhook that keeps the notifications of brokers, and a way to move their clocks.
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { json } from "node:stream/consumers"
import { onTestFinished } from "vitest"
import { channelDefaults, type ChannelSettings } from "../../../../src/features/alerts/settings/channels.ts"
import type { Notification } from "../../../../src/features/alerts/channels/Channel.ts"
import { eventually } from "../../../support/eventually.ts"
import type { InnerBroker } from "../../../support/innerBroker.ts"
import { jumpClock } from "../../../support/jumpClock.ts"

export type Received = Pick<Notification, "began" | "ended" | "id" | "node" | "notices">

/** A concurrent test passes the hook of its context. */
export const openInbox = async (onFinished = onTestFinished) => {
  const server = createServer(async (request, response) => {
    const body = await json(request) as Received
    inbox.attempts++
    if (inbox.status === "hang") return
    if (inbox.status === 200) inbox.received.push(body)
    response.writeHead(inbox.status).end()
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onFinished(() => void server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const inbox = {
    url,
    status: 200 as number | "hang",
    attempts: 0,
    received: [] as Array<Received>,
    channel: (name = "ops", more: Partial<ChannelSettings> = {}): ChannelSettings => ({
      ...channelDefaults,
      name,
      url,
      // A step of the clock, or a busy machine, causes other alerts.
      kinds: ["queue_full", "defect"],
      ...more
    }),
    /** One line for each notification, as in "+store_failing a -bridge_down b". */
    lines: () =>
      inbox.received.map(({ began, ended }) =>
        [...began.map((row) => `+${row.kind} ${row.subject}`), ...ended.map((row) => `-${row.kind} ${row.subject}`)]
          .join(" ")
      )
  }
  return inbox
}

/** Moves the clocks forward, and lets the brokers look at their alerts. */
export const skip = (millis: number, ...brokers: ReadonlyArray<InnerBroker>): void => {
  for (const { broker } of brokers) {
    jumpClock(broker, millis)
    broker.monitor.round()
  }
}

/** Like `eventually`, while the clocks run a hundred times as fast. */
export const hurryUntil = (what: string, holds: () => boolean, ...brokers: ReadonlyArray<InnerBroker>) =>
  eventually(what, () => {
    if (holds()) return true
    skip(2_000, ...brokers)
    return false
  })
