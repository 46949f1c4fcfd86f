// The channel "telegram": sendMessage of the Bot API. Texts of clients stand in <code>, where Telegram finds neither
// mentions nor links nor commands.
import { Effect } from "effect"
import type { ChannelFailed } from "../Channel.ts"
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

/** A group gets a new id when it becomes a supergroup. Telegram then refuses the old id, and names the new one. */
const successorIn = ({ response = "" }: ChannelFailed): string | undefined =>
  /"migrate_to_chat_id"\s*:\s*(-?\d+)\s*[,}]/.exec(response)?.[1]

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const { chatId, name, token, topicId } = channel
  if (!/^\d+:[\w-]+$/.test(token)) {
    return yield* wrongSetting(`channels.${name}.token`, "expected the token of a bot, as in 123456:ABC-def")
  }
  const url = new URL(channel.url || botApi)
  url.pathname = `${url.pathname.replace(/\/$/, "")}/bot${token}/sendMessage`
  const post = yield* openWeb({ ...channel, url: url.href, secrets: [token] })
  let chat: string = chatId
  const sendText = (text: string) =>
    post({
      chat_id: chat,
      ...topicId !== 0 && { message_thread_id: topicId },
      text,
      parse_mode: "HTML",
      link_preview_options: { is_disabled: true }
    })
  return {
    send: (notification) => {
      const text = fitted(digestOf(notification, host), (form) => marked(form, markup, false), fits)
      return Effect.catch(sendText(text), (failure) => {
        const next = successorIn(failure)
        if (next === undefined) return Effect.fail(failure)
        chat = next
        return sendText(text)
      })
    }
  }
})
