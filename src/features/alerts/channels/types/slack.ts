// The channel "slack": an incoming webhook. Slack parses neither markup nor mentions in a block of plain text.
import { Effect } from "effect"
import { type Digest, digestOf, entities, fitted, shortened } from "./digest.ts"
import { openWeb } from "./openWeb.ts"
import type { OpenChannel } from "./readChannel.ts"

const limits = { blocks: 50, header: 150, text: 3_000, all: 12_000 }

const plain = (text: string) => ({ type: "plain_text", text, emoji: false })
const header = (text: string) => ({ type: "header", text: plain(shortened(entities(text), limits.header)) })
const lines = (all: ReadonlyArray<string>) =>
  all.length === 0 ? [] : [{ type: "section", text: plain(entities(all.join("\n"))) }]
const link = (label: string, url: string | undefined) =>
  url === undefined ? [] : [{ type: "section", text: { type: "mrkdwn", text: `<${entities(url)}|${label}>` } }]

const messageOf = ({ dashboard, footer, sections, title }: Digest) => ({
  // A phone shows this text in its notification.
  text: entities(title),
  mrkdwn: false,
  unfurl_links: false,
  blocks: [
    ...sections.flatMap(({ heading, manual, notes, quotes }, index) => [
      header(index === 0 ? title : heading),
      ...lines([...quotes, ...notes]),
      ...link("Manual", manual)
    ]),
    ...lines(footer),
    ...link("Dashboard", dashboard)
  ]
})

const fits = ({ blocks }: ReturnType<typeof messageOf>): boolean =>
  blocks.length <= limits.blocks && blocks.every(({ text }) => text.text.length <= limits.text) &&
  JSON.stringify(blocks).length <= limits.all

export const open: OpenChannel = (channel, host) =>
  Effect.map(openWeb(channel), (post) => ({
    send: (notification) => post(fitted(digestOf(notification, host), messageOf, fits))
  }))
