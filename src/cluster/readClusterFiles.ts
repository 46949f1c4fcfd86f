// Reads the files that `[cluster]` names: the secret and the certificates for TLS between nodes. Also reads the local
// secret in the data directory. If one named file has an error, a reload takes none of them.
import { Effect, Result } from "effect"
import { readFileSync } from "node:fs"
import { decodeKey, decodePem } from "../base/platform/decodePem.ts"
import { decodeText } from "../base/platform/decodeText.ts"
import type { ClientTls } from "../base/platform/outbound/connect.ts"
import { errorCode, errorMessage } from "../base/std/errors.ts"
import { hasSecret } from "../config/nodeAddresses.ts"
import { isClustered } from "../config/sections/cluster.ts"
import type { ClusterSettings } from "../config/Settings.ts"
import { ClusterFailed } from "./ClusterFailed.ts"
import { maxSecrets } from "./links/handshake.ts"
import { type LocalSecret, localSecretIn } from "./links/localSecret.ts"

export const ownSecret = (dataDir: string): Effect.Effect<LocalSecret, ClusterFailed> =>
  Effect.tryPromise({
    try: () => localSecretIn(dataDir),
    catch: (error) => new ClusterFailed({ message: `cluster: ${reasonOf(error)}`, exitCode: 74 })
  })

const failed = (setting: string, detail: string): ClusterFailed =>
  new ClusterFailed({ message: `cluster.${setting}: ${detail}`, exitCode: 78 })

const reasons: ReadonlyMap<string, string> = new Map([["ENOENT", "no such file"], ["EACCES", "permission denied"]])

const reasonOf = (error: unknown): string => reasons.get(errorCode(error)) ?? errorMessage(error)

const read = (setting: string, file: string): Effect.Effect<Buffer, ClusterFailed> =>
  Effect.try({
    try: () => readFileSync(file),
    catch: (error) => failed(setting, `${file}: ${reasonOf(error)}`)
  })

/** A shorter second line is probably the wrapped end of the first one, and could be guessed. */
const minSecondCharacters = 16

/** Returns the lines of the secret's file, or the setting itself. The list is empty if no secret is configured. */
export const readSecrets = Effect.fnUntraced(function* ({ secret, secretFile }: ClusterSettings) {
  if (secretFile === "") return secret === "" ? [] : [secret]
  const bytes = yield* read("secret_file", secretFile)
  // A secret may also be random bytes that are not text.
  const text = Result.getOrElse(decodeText(bytes), () => bytes.toString())
  const error = (what: string) => failed("secret_file", `${secretFile}: ${what}`)
  const [first = "", ...more] = text.split(/\r?\n/).map((line) => line.trim())
  const others = more.filter((line) => line !== "")
  if (first === "") return yield* error("its first line is empty")
  if (others.length >= maxSecrets) {
    return yield* error("two lines at most: the secret, and a second one during a change")
  }
  if (others.some((line) => line.length < minSecondCharacters)) {
    return yield* error(`its second line is not a secret of ${minSecondCharacters} characters at least`)
  }
  return [first, ...others]
})

export const readToken = ({ token, tokenFile }: ClusterSettings): Effect.Effect<string, ClusterFailed> =>
  tokenFile === ""
    ? Effect.succeed(token.trim())
    : Effect.map(read("token_file", tokenFile), (bytes) => Result.getOrElse(decodeText(bytes), () => "").trim())

const readPem = Effect.fnUntraced(function* (setting: string, file: string): Effect.fn.Return<string, ClusterFailed> {
  const bytes = yield* read(setting, file)
  return yield* Effect.mapError(
    Effect.fromResult(setting === "key" ? decodeKey(bytes) : decodePem(bytes)),
    ({ line, message }) => failed(setting, `${file}:${line}: ${message}`)
  )
})

export const readTls = ({ ca, certificate, key }: ClusterSettings): Effect.Effect<ClientTls, ClusterFailed> =>
  Effect.all({ certificate: readPem("certificate", certificate), key: readPem("key", key), ca: readPem("ca", ca) })

/** For `emqttd check`: returns a line for each file that is missing or has an error. */
export const clusterFileErrors = (settings: ClusterSettings): Effect.Effect<ReadonlyArray<string>> => {
  if (!isClustered(settings)) return Effect.succeed([])
  const files = settings.tls ? (["certificate", "key", "ca"] as const).map((key) => readPem(key, settings[key])) : []
  const secret = hasSecret(settings) ? Effect.asVoid(readSecrets(settings)) : Effect.asVoid(readToken(settings))
  const results = Effect.partition([secret, ...files.map(Effect.asVoid)], (file) => file)
  return Effect.map(results, ([, errors]) => errors.map(({ message }) => `emqttd: ${message}`))
}

/** For a reload. Certificates are read only if TLS is on. */
export const readClusterFiles = (settings: ClusterSettings) =>
  Effect.all({ secrets: readSecrets(settings), tls: settings.tls ? readTls(settings) : Effect.undefined })
