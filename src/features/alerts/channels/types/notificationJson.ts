// The JSON of a notification, for webhooks and MQTT. Programs of users read it, so a field never changes its meaning.
import type { AlertRow } from "../../../../metrics/AlertRow.ts"
import type { ChannelHost, Notification } from "../Channel.ts"
import { byKind, digestOf, fitted, manualUrl, plainText } from "./digest.ts"

export const longestText = 8_000

/** Leaves out alerts and results until the JSON has at most `maxBytes`. Each kind keeps its first ones. */
export const notificationJson = (notification: Notification, host: ChannelHost, maxBytes: number) => {
  const { active, began, ended, flapping = [], id, isTest, node, notices, reminders = [], silenced = [] } = notification
  const digest = digestOf(notification, host)
  const text = fitted(digest, plainText, ({ length }) => length <= longestText)
  const withFirst = (count: number) => {
    const rowsOf = (rows: ReadonlyArray<AlertRow>) =>
      byKind(rows).flatMap((ofKind) => ofKind.slice(0, count))
        .map((row) => ({ ...row, affected: row.affected?.slice(0, count), manual_url: manualUrl(row.manual, host) }))
    const lists = {
      began: rowsOf(began),
      ended: rowsOf(ended),
      silenced: rowsOf(silenced),
      reminders: rowsOf(reminders),
      flapping: rowsOf(flapping)
    }
    return {
      id,
      node,
      test: isTest,
      title: digest.title,
      text,
      ...lists,
      notices: notices.map((notice) => ({ ...notice, texts: notice.texts.slice(0, count) })),
      omitted: [began, ended, silenced, reminders, flapping].flat().length - Object.values(lists).flat().length,
      active_count: active.length
    }
  }
  for (let count = 256;; count >>= 1) {
    const json = withFirst(count)
    if (count === 0 || Buffer.byteLength(JSON.stringify(json)) <= maxBytes) return json
  }
}
