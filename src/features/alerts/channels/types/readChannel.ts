// Reads the files that the settings of a channel name: its secrets and its CA.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Redacted, type Scope } from "effect"
import { readPem } from "../../../../access/readText.ts"
import { type Header, isValidHeader } from "../../../../base/platform/outbound/httpExchange.ts"
import { pemBlocks } from "../../../../base/platform/pem.ts"
import { readSecret, type Secret } from "../../../../config/Secret.ts"
import { headersOf } from "../../../../config/webSecrets.ts"
import { channelUrlErrors } from "../../settings/channelErrors.ts"
import type { ChannelSettings } from "../../settings/channels.ts"
import { type Channel, ChannelFailed, type ChannelHost } from "../Channel.ts"

/** The settings of a channel, with its secrets in plain text. */
export interface ReadChannel extends Omit<ChannelSettings, "ca" | "headers" | "password" | "token"> {
  readonly token: string
  readonly password: string
  readonly headers: ReadonlyArray<Header>
  /** PEM. Undefined stands for the CAs of the system. */
  readonly ca: string | undefined
}

export type OpenChannel = (
  channel: ReadChannel,
  host: ChannelHost
) => Effect.Effect<Channel, ChannelFailed, Scope.Scope>

export const wrongSetting = (key: string, message: string): ChannelFailed =>
  new ChannelFailed({ message: `${key}: ${message}`, isPermanent: true })

/** Returns the secret itself, also if the setting names a file. */
export const revealSecret = (key: string, secret: Secret): Effect.Effect<string, ChannelFailed> =>
  readSecret(key, secret).pipe(
    Effect.mapBoth({ onSuccess: Redacted.value, onFailure: ({ message }) => wrongSetting(key, message) }),
    Effect.provide(NodeFileSystem.layer)
  )

export const readChannel = Effect.fnUntraced(function* (
  settings: ChannelSettings
): Effect.fn.Return<ReadChannel, ChannelFailed> {
  const keyOf = (key: string) => `channels.${settings.name}.${key}`
  const reveal = Effect.fnUntraced(function* (key: string, secret: Secret) {
    const text = yield* revealSecret(keyOf(key), secret)
    // The channel would go on without its login, or with the default address.
    if (text.trim() === "" && Redacted.value(secret) !== "") return yield* wrongSetting(keyOf(key), "it is empty")
    return text
  })
  const url = (yield* reveal("url", Redacted.make(settings.url))).trim()
  const [invalid] = url === "" ? [] : channelUrlErrors(settings, url)
  if (invalid !== undefined) return yield* wrongSetting(keyOf(invalid[0]), invalid[1])
  const token = (yield* reveal("token", settings.token)).trim()
  if (!/^[!-~]*$/.test(token)) return yield* wrongSetting(keyOf("token"), "expected ASCII characters without blanks")
  const headers = headersOf(settings)
  if (!headers.every(isValidHeader) || !settings.headers.every((one) => Redacted.value(one).includes(":"))) {
    return yield* wrongSetting(keyOf("headers"), `expected "name: value", in the characters that HTTP allows`)
  }
  const ca = yield* readPem(keyOf("ca"), settings.ca).pipe(
    Effect.mapError((message) => wrongSetting(keyOf("ca"), message)),
    Effect.provide(NodeFileSystem.layer)
  )
  if (ca !== undefined && [...pemBlocks(ca, "CERTIFICATE")].length === 0) {
    return yield* wrongSetting(keyOf("ca"), "the file has no certificate")
  }
  return { ...settings, url, token, password: yield* reveal("password", settings.password), headers, ca }
})
