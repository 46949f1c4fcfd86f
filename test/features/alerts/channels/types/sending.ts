// Notifications for the tests of channels, and a way to send one through a channel of the settings.
import { Effect } from "effect"
import type { AlertRow } from "../../../../../src/metrics/AlertRow.ts"
import type { ChannelFailed, Notification } from "../../../../../src/features/alerts/channels/Channel.ts"
import { openChannel } from "../../../../../src/features/alerts/channels/types/openChannel.ts"
import { confinedSettings, type Values } from "../../../../support/confinedSettings.ts"

export const startedAt = Date.UTC(2026, 0, 2, 3, 4)

export const row = (more: Partial<AlertRow> = {}): AlertRow => ({
  id: `${more.kind} ${more.subject}`,
  node: "a@host",
  kind: "queue_full",
  subject: "meter",
  severity: "error",
  title: "A queue is full",
  message: "3 messages are lost.",
  advice: "Raise queue.capacity.",
  manual: "docs/reference/limits.md#queues",
  started_at: startedAt,
  last_at: startedAt,
  ended_at: null,
  count: 3,
  needs_acknowledgement: true,
  acknowledged_by: null,
  silenced: false,
  client_id: more.subject ?? "meter",
  ...more
})

export const notification = (more: Partial<Notification> = {}): Notification => ({
  id: "n1",
  node: "a@host",
  began: [],
  ended: [],
  active: more.began ?? [],
  notices: [],
  isTest: false,
  ...more
})

export const hostile =
  "@everyone <!channel> <at>x</at> `[a](http://e.invalid)` {{DATE(1)}} &\r\nBcc: x@e.invalid\0\u202e\ud800"

/** Texts of clients in each place that can have one. */
export const hostileNotification = notification({
  began: [row({ subject: hostile, message: hostile })],
  ended: [row({ kind: "other", subject: hostile, ended_at: startedAt, acknowledged_by: hostile })],
  notices: [{ rule: "freezer", texts: [hostile, ""], count: 2 }]
})

/** More than any service takes, with the characters that grow most when they are escaped. */
export const hugeNotifications = ["&", "`", "\u0001", "😀"].flatMap((character) => {
  const text = character.repeat(5_000)
  const began = Array.from(
    { length: 600 },
    (_, index) => row({ kind: `k${index % 60}`, subject: `${index}${text.slice(0, 256)}`, message: text })
  )
  const notices = [{ rule: "r", texts: Array.from({ length: 20 }, () => text), count: 5_000 }]
  return [notification({ began }), notification({ notices })]
})

/** `table` has the keys of `[channels.c]` in the settings file. Returns the first failure. */
export const send = (
  table: Values,
  notifications: Notification | ReadonlyArray<Notification>,
  others: Values = {},
  retries = 0
): Promise<ChannelFailed | undefined> => {
  const keys = Object.fromEntries(Object.entries(table).map(([key, value]) => [`channels.c.${key}`, value]))
  const currentSettings = confinedSettings({}, { "alerts.time_zone": "UTC", ...keys, ...others })
  return Effect.gen(function* () {
    for (const one of currentSettings.channels) {
      // No test may reach the default address of a service.
      if (one.url === "") throw new Error("the channel needs a url")
      const channel = yield* openChannel(one, { currentSettings })
      for (const next of [notifications].flat()) yield* Effect.retry(channel.send(next), { times: retries })
    }
  }).pipe(
    Effect.match({ onSuccess: () => undefined, onFailure: (failure) => failure }),
    Effect.scoped,
    Effect.runPromise
  )
}
