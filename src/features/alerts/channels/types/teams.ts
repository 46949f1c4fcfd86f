// The channel "teams": an Adaptive Card for the webhook of a workflow. A TextRun has no Markdown, unlike a TextBlock.
import { Effect } from "effect"
import { unicodeEscape } from "../../../../base/std/text.ts"
import { type Digest, digestOf, fitted, type Tone } from "./digest.ts"
import { openWeb } from "./openWeb.ts"
import type { OpenChannel } from "./readChannel.ts"

/** Teams takes about 28 KB, and may count two bytes for a character. */
const maxBytes = 13_000

const colours: { readonly [Name in Tone]: string } = {
  critical: "Attention",
  error: "Attention",
  warning: "Warning",
  info: "Default",
  notice: "Accent",
  ended: "Good"
}

/** Teams looks for <at> and for functions such as {{DATE(…)}} in a TextRun too. */
const line = (text: string, style: object = {}, spacing = "Small") => ({
  type: "RichTextBlock",
  spacing,
  inlines: [{ type: "TextRun", text: text.replace(/<(?=\/?at\b)|\{(?=\{)/gi, unicodeEscape), ...style }]
})

const link = (title: string, url: string | undefined) =>
  url === undefined ? [] : [{ type: "ActionSet", actions: [{ type: "Action.OpenUrl", title, url }] }]

const messageOf = ({ dashboard, footer, sections, title }: Digest) => ({
  type: "message",
  attachments: [{
    contentType: "application/vnd.microsoft.card.adaptive",
    contentUrl: null,
    content: {
      $schema: "http://adaptivecards.io/schemas/adaptive-card.json",
      type: "AdaptiveCard",
      // The apps for phones support this version.
      version: "1.2",
      msteams: { width: "Full" },
      body: [
        ...sections.flatMap(({ heading, manual, notes, quotes, tone }, index) => [
          line(index === 0 ? title : heading, { weight: "Bolder", color: colours[tone] }, "Large"),
          ...quotes.map((quote) => line(quote, { fontType: "Monospace" })),
          ...notes.map((note) => line(note)),
          ...link("Manual", manual)
        ]),
        ...footer.map((note) => line(note, { isSubtle: true }, "Large")),
        ...link("Dashboard", dashboard)
      ]
    }
  }]
})

const fits = (message: object): boolean => Buffer.byteLength(JSON.stringify(message)) <= maxBytes

export const open: OpenChannel = (channel, host) =>
  Effect.map(openWeb(channel), (post) => ({
    send: (notification) => post(fitted(digestOf(notification, host), messageOf, fits))
  }))
