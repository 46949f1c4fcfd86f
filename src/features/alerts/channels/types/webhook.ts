// The channel "webhook": posts the JSON that docs/reference/channels.md describes.
import { Effect } from "effect"
import { notificationJson } from "./notificationJson.ts"
import { openWeb, withLogin } from "./openWeb.ts"
import type { OpenChannel } from "./readChannel.ts"

/** Many web servers refuse a body above 1 MiB. */
const maxBytes = 512 * 1024

export const open: OpenChannel = (channel, host) =>
  Effect.map(openWeb(withLogin(channel)), (post) => ({
    send: (notification) => post(notificationJson(notification, host, maxBytes))
  }))
