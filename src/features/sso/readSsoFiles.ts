// Reads the secret and the CA of `[sso]`.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Data, Effect, Redacted } from "effect"
import { readPem } from "../../access/readText.ts"
import { readSecret } from "../../config/Secret.ts"
import type { SsoSettings } from "./settings/sso.ts"

/** `key` is the setting that names the file. */
export class SsoFileUnreadable
  extends Data.TaggedError("SsoFileUnreadable")<{ readonly key: string; readonly message: string }> {
  readonly exitCode = 78
}

export const readSsoFiles = Effect.fnUntraced(function* (settings: SsoSettings) {
  const secret = yield* readSecret("sso.client_secret", settings.clientSecret).pipe(
    Effect.mapError(({ message }) => new SsoFileUnreadable({ key: "sso.client_secret", message }))
  )
  const ca = yield* readPem("sso.ca", settings.ca).pipe(
    Effect.mapError((message) => new SsoFileUnreadable({ key: "sso.ca", message }))
  )
  // White space around a secret comes from copying it.
  return { secret: Redacted.value(secret).trim(), ca }
}, Effect.provide(NodeFileSystem.layer))

export const checkSsoFiles = (settings: SsoSettings): Effect.Effect<void, SsoFileUnreadable> =>
  settings.issuer === "" ? Effect.void : Effect.asVoid(readSsoFiles(settings))
