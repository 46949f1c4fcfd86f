// The channel "webhook": posts the JSON that docs/reference/channels.md describes, or the operator's own template.
import { Effect } from "effect"
import { bodyHas, fillBody } from "../../settings/bodyTemplate.ts"
import type { ChannelHost, Notification } from "../Channel.ts"
import { digestOf, fitted, plainText, shortened } from "./digest.ts"
import { longestText, notificationJson } from "./notificationJson.ts"
import { openWeb, withLogin } from "./openWeb.ts"
import type { OpenChannel, ReadChannel } from "./readChannel.ts"

/** Many web servers refuse a body above 1 MiB. */
const maxBytes = 512 * 1024

const ownBody = ({ body, password, token }: ReadChannel, notification: Notification, host: ChannelHost): string => {
  const digest = digestOf(notification, host)
  return fillBody(body, {
    title: (bytes = Infinity) => shortened(digest.title, bytes),
    // Gotify and Pushover refuse an empty text.
    text: (bytes = longestText) =>
      shortened(fitted(digest, plainText, (text) => Buffer.byteLength(text) <= bytes) || digest.title, bytes),
    severity: () => digest.tone,
    id: () => notification.id,
    node: () => notification.node,
    token: () => token,
    password: () => password
  })
}

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const { body, password, token } = channel
  const service = withLogin(bodyHas(body, "token") ? { ...channel, token: "" } : channel)
  const post = yield* openWeb({ ...service, secrets: [password, token] })
  return {
    send: (notification) =>
      post(body === "" ? notificationJson(notification, host, maxBytes) : ownBody(channel, notification, host))
  }
})
