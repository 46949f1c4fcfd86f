// The channel "discord": one embed for a webhook. Texts of clients stand in code spans, where Discord makes no link,
// and the message allows no mention.
import { Effect } from "effect"
import packageJson from "../../../../../package.json" with { type: "json" }
import { unicodeEscape } from "../../../../base/std/text.ts"
import { digestOf, fitted, marked, type Markup, repository, shortened, type Tone } from "./digest.ts"
import { openWeb } from "./openWeb.ts"
import type { OpenChannel } from "./readChannel.ts"

const limits = { title: 256, description: 4_096 }

const colours: { readonly [Name in Tone]: number } = {
  critical: 0xb71c1c,
  error: 0xe53935,
  warning: 0xf9a825,
  info: 0x78909c,
  notice: 0x1e88e5,
  ended: 0x43a047
}

const escaped = (text: string): string => text.replace(/[\\*_~`|<>[\]#@]/g, "\\$&")

const markup: Markup = {
  heading: (text) => `**${escaped(text)}**`,
  quote: (text) => `\`${text.replaceAll("`", unicodeEscape)}\``,
  note: escaped,
  link: (label, url) => `[${label}](${url})`
}

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const url = new URL(channel.url)
  // The URL that Discord hands out has no version. It selects the deprecated v6, whose back-off is in milliseconds.
  url.pathname = url.pathname.replace(/^\/api\/webhooks\//, "/api/v10/webhooks/")
  // Without it, Discord also reports success for a message that it has not saved.
  url.searchParams.set("wait", "true")
  const post = yield* openWeb({
    ...channel,
    url: url.href,
    headers: [["user-agent", `DiscordBot (${repository}, ${packageJson.version})`]]
  })
  return {
    send: (notification) => {
      const digest = digestOf(notification, host)
      const embed = {
        title: shortened(escaped(digest.title), limits.title),
        description: fitted(digest, (form) => marked(form, markup, true), (text) => text.length <= limits.description),
        color: colours[digest.tone]
      }
      return post({ embeds: [embed], allowed_mentions: { parse: [] } })
    }
  }
})
