// The channel "slack": an incoming webhook. Slack parses neither markup nor mentions in a block of plain text.
// Phones and Mattermost show only the field `text`, so it has the content too.
import { Effect } from "effect"
import { unicodeEscape } from "../../../../base/std/text.ts"
import { type Digest, digestOf, entities, fitted, marked, type Markup, shortened } from "./digest.ts"
import { openWeb } from "./openWeb.ts"
import type { OpenChannel } from "./readChannel.ts"

const limits = { blocks: 50, header: 150, text: 3_000, all: 12_000, fallback: 4_000 }

const plain = (text: string) => ({ type: "plain_text", text, emoji: false })
const header = (text: string) => ({ type: "header", text: plain(shortened(entities(text), limits.header)) })
const lines = (all: ReadonlyArray<string>) =>
  all.length === 0 ? [] : [{ type: "section", text: plain(entities(all.join("\n"))) }]
const link = (label: string, url: string | undefined) =>
  url === undefined ? [] : [{ type: "section", text: { type: "mrkdwn", text: `<${entities(url)}|${label}>` } }]

/** A zero-width space breaks a mention or a link. A phone would show a backslash. */
const inert = (text: string): string =>
  entities(text).replaceAll("`", "'").replace(/(?<![a-z\d])@|\](?=\()/gi, "$&\u200b")

/**
 * Mattermost decodes no entity in a code span. Slack needs one only for "<", which therefore stands between two spans,
 * and must not find one by chance.
 */
const codeSpans = (text: string): string =>
  text.replaceAll("`", unicodeEscape).replace(/&(?=(?:lt|gt|amp);)/g, "&\u200b").split("<")
    .map((part) => part && `\`${part}\``).join("&lt;")

/** Mattermost ignores `mrkdwn`, and finds Markdown and mentions everywhere but in code spans. */
const markup: Markup = {
  heading: inert,
  quote: codeSpans,
  note: inert,
  link: (label, url) => `${label}: ${entities(url)}`
}

const messageOf = ({ dashboard, footer, sections, title }: Digest) => ({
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
    send: (notification) => {
      const digest = digestOf(notification, host)
      const text = fitted(digest, (form) => marked(form, markup, false), ({ length }) => length <= limits.fallback)
      return post({ text, ...fitted(digest, messageOf, fits) })
    }
  }))
