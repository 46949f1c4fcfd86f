// The channel "ntfy". It publishes as JSON to the root of the server, so no text of a notification is in a header.
import { Effect } from "effect"
import { type Digest, digestOf, fitted, plainText, type Tone } from "./digest.ts"
import { openWeb, withLogin } from "./openWeb.ts"
import type { OpenChannel } from "./readChannel.ts"

/** ntfy makes an attachment of a message above 4,096 bytes, and push services have about the same limit. */
const maxBytes = 3_800

/** The apps show a tag as an emoji. */
const styles: { readonly [Name in Tone]: { readonly priority: number; readonly tags: ReadonlyArray<string> } } = {
  critical: { priority: 5, tags: ["rotating_light"] },
  error: { priority: 4, tags: ["red_circle"] },
  warning: { priority: 3, tags: ["warning"] },
  notice: { priority: 3, tags: ["bell"] },
  info: { priority: 2, tags: ["information_source"] },
  ended: { priority: 2, tags: ["white_check_mark"] }
}

const fits = (message: object): boolean => Buffer.byteLength(JSON.stringify(message)) <= maxBytes

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const url = new URL(channel.url)
  const topic = url.pathname.slice(url.pathname.lastIndexOf("/") + 1)
  url.pathname = url.pathname.slice(0, -topic.length)
  // Whoever knows the topic can read it.
  const post = yield* openWeb({ ...withLogin(channel), url: url.href, secrets: [channel.password, topic] })
  const messageOf = (digest: Digest) => ({
    topic,
    title: digest.title,
    message: plainText(digest),
    ...styles[digest.tone],
    click: digest.dashboard
  })
  return { send: (notification) => post(fitted(digestOf(notification, host), messageOf, fits)) }
})
