// The channel "telegram": sendMessage of the Bot API. Texts of clients stand in <code>, where Telegram finds neither
// mentions nor links nor commands.
import { Effect } from "effect"
import { digestOf, entities, fitted, marked, type Markup } from "./digest.ts"
import { openWeb } from "./openWeb.ts"
import { type OpenChannel, wrongSetting } from "./readChannel.ts"

const botApi = "https://api.telegram.org"
const longestText = 4_096
/** Telegram ignores the formatting after this many entities. */
const maxEntities = 100

const markup: Markup = {
  heading: (text) => `<b>${entities(text)}</b>`,
  quote: (text) => `<code>${entities(text)}</code>`,
  note: entities,
  link: (label, url) => `<a href="${entities(url)}">${label}</a>`
}

const fits = (text: string): boolean => text.length <= longestText && text.split("</").length <= maxEntities

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const { chatId, name, token, topicId } = channel
  if (!/^\d+:[\w-]+$/.test(token)) {
    return yield* wrongSetting(`channels.${name}.token`, "expected the token of a bot, as in 123456:ABC-def")
  }
  const url = new URL(channel.url || botApi)
  url.pathname = `${url.pathname.replace(/\/$/, "")}/bot${token}/sendMessage`
  const post = yield* openWeb({ ...channel, url: url.href, secrets: [token] })
  return {
    send: (notification) =>
      post({
        chat_id: chatId,
        ...topicId !== 0 && { message_thread_id: topicId },
        text: fitted(digestOf(notification, host), (form) => marked(form, markup, false), fits),
        parse_mode: "HTML",
        link_preview_options: { is_disabled: true }
      })
  }
})
