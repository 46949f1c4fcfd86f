// Reads what a bridge needs for one attempt: its password and its certificates. They are read anew each time, because
// tokens and certificates expire.
import { Data, Effect, type FileSystem } from "effect"
import { readPem } from "../access/readText.ts"
import type { BridgeSettings } from "../config/Settings.ts"
import type { DialTarget } from "../platform/outbound/dial.ts"
import { readPassword } from "./readPassword.ts"

export interface RemoteAccess {
  readonly tls: DialTarget["tls"]
  readonly username: string | undefined
  readonly password: string | undefined
}

/** One line with the setting and the file, never the content. */
export class RemoteAccessFailed extends Data.TaggedError("RemoteAccessFailed")<{ readonly message: string }> {}

const pem = (key: string, path: string): Effect.Effect<string | undefined, RemoteAccessFailed, FileSystem.FileSystem> =>
  Effect.mapError(readPem(key, path), (message) => new RemoteAccessFailed({ message }))

export const remoteAccess = Effect.fn("remoteAccess")(function* (settings: BridgeSettings) {
  const { alpn, name, serverName, username, verifyName } = settings
  const table = `bridges.${name}`
  const password = yield* Effect.mapError(
    readPassword(settings),
    ({ message }) => new RemoteAccessFailed({ message })
  )
  return {
    tls: {
      ca: yield* pem(`${table}.ca`, settings.ca),
      certificate: yield* pem(`${table}.certificate`, settings.certificate),
      key: yield* pem(`${table}.key`, settings.key),
      serverName: serverName === "" ? undefined : serverName,
      alpn,
      verifyName
    },
    username: username === "" ? undefined : username,
    password
  } satisfies RemoteAccess
})
