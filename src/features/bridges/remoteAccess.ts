// Reads what a bridge needs for one attempt: its password and its certificates. They are read anew each time, because
// tokens and certificates expire.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Data, Effect, type FileSystem, Redacted } from "effect"
import { isUtf8 } from "node:buffer"
import { spawn } from "node:child_process"
import { readPem } from "../../access/readText.ts"
import { reapOrphansOf } from "../../base/platform/firstProcess.ts"
import { killGroup } from "../../base/platform/killGroup.ts"
import type { DialTarget } from "../../base/platform/outbound/dial.ts"
import { tlsError } from "../../base/platform/outbound/dialTls.ts"
import { errorCode } from "../../base/std/errors.ts"
import { GrowingBytes } from "../../base/std/GrowingBytes.ts"
import { readSecret, shownCommand } from "../../config/Secret.ts"
import type { BridgeSettings } from "./settings/bridges.ts"
import { hideSecrets } from "../../config/hideSecrets.ts"

export interface RemoteAccess {
  readonly tls: DialTarget["tls"]
  readonly username: string | undefined
  readonly password: string | undefined
}

/** One line with the setting and the reason, never the content of a file. */
export class RemoteAccessFailed extends Data.TaggedError("RemoteAccessFailed")<{ readonly message: string }> {}

const pem = (key: string, path: string): Effect.Effect<string | undefined, RemoteAccessFailed, FileSystem.FileSystem> =>
  Effect.mapError(readPem(key, path), (message) => new RemoteAccessFailed({ message }))

export const remoteAccess = Effect.fn("remoteAccess")(function* (settings: BridgeSettings) {
  const { alpn, name, serverName, username, verifyName } = settings
  const table = `bridges.${name}`
  const password = yield* readPassword(settings)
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

/**
 * Finds errors in the files that bridges name, without connecting or running a program. `emqttd check` uses it. The
 * broker starts despite such errors, because it reads the files before each attempt. One line for each error.
 */
export const checkBridges = (bridges: ReadonlyArray<BridgeSettings>): Effect.Effect<ReadonlyArray<string>> =>
  Effect.map(
    Effect.forEach(bridges, (bridge) =>
      Effect.match(remoteAccess({ ...bridge, passwordCommand: [] }), {
        onFailure: ({ message }) => [message],
        onSuccess: ({ tls }) => {
          const error = tls.ca === undefined && tls.certificate === undefined ? undefined : tlsError(tls)
          return error === undefined ? [] : [`bridges.${bridge.name}: ${error}`]
        }
      })),
    (errors) => errors.flat()
  ).pipe(Effect.provide(NodeFileSystem.layer))

// --- the password ----------------------------------------------------------------------------------------------------
// It comes from the settings, from a file, or from the program in `password_command`, which can print a fresh token. No
// error contains the password or the arguments of the program. If the program takes too long, it is ended together with
// all processes that it has started.

/** The longest password that CONNECT can carry, in bytes. */
const longestPassword = 65_535
/** An error shows at most this many characters of the program's own message. */
const shownCharacters = 200

export const readPassword = (settings: BridgeSettings): Effect.Effect<string | undefined, RemoteAccessFailed> => {
  const { name, password, passwordCommand } = settings
  if (passwordCommand.length > 0) return runCommand(settings)
  return readSecret(`bridges.${name}.password`, password).pipe(
    Effect.map((secret) => Redacted.value(secret) || undefined),
    Effect.mapError(({ message }) => new RemoteAccessFailed({ message })),
    Effect.provide(NodeFileSystem.layer)
  )
}

const runCommand = ({ connectTimeoutMillis, name, passwordCommand }: BridgeSettings) =>
  Effect.callback<string, RemoteAccessFailed>((resume) => {
    const [program = "", ...args] = passwordCommand
    const subject = `bridges.${name}.password_command: ${shownCommand([program]).join("")}`
    const failed = (reason: string) => resume(Effect.fail(new RemoteAccessFailed({ message: `${subject} ${reason}` })))
    const output = new GrowingBytes()
    const messages = new GrowingBytes()
    const received = { output: 0, messages: 0 }
    // The program gets its own process group, so processes that it starts end with it.
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"], detached: process.platform !== "win32" })
    reapOrphansOf(child)
    let isClosed = false
    const kill = () => {
      clearTimeout(timer)
      if (!isClosed) killGroup(child)
    }
    const timer = setTimeout(() => {
      kill()
      failed(`did not end within ${connectTimeoutMillis / 1000} s (connect_timeout)`)
    }, connectTimeoutMillis)
    child.stdout.on("data", (chunk: Buffer) => {
      received.output += chunk.length
      if (received.output <= longestPassword + "\r\n".length) return output.append(chunk)
      kill()
      failed(`printed more than ${longestPassword} bytes`)
    })
    child.stderr.on("data", (chunk: Buffer) => {
      received.messages += chunk.length
      if (received.messages <= longestPassword) messages.append(chunk)
    })
    child.once("error", (error) => {
      clearTimeout(timer)
      failed(startError(error))
    })
    child.once("close", (code, signal) => {
      isClosed = true
      clearTimeout(timer)
      if (code !== 0) return failed(endError(code, signal, textOf(messages), secretsOf(args, textOf(output))))
      const password = textOf(output)?.replace(/\r?\n$/, "")
      if (password === undefined) failed("printed text that is not UTF-8")
      else if (password === "") failed("printed nothing")
      else resume(Effect.succeed(password))
    })
    return Effect.sync(kill)
  })

/** Undefined if the output is not UTF-8. */
const textOf = ({ bytes }: GrowingBytes): string | undefined =>
  isUtf8(bytes) ? new TextDecoder().decode(bytes) : undefined

const startErrors: ReadonlyMap<string, string> = new Map([
  ["ENOENT", "does not exist. Write the whole path of the program"],
  ["EACCES", "cannot be run: permission denied"]
])

/** The message of the error would repeat the command. */
const startError = (error: Error): string => {
  const code = errorCode(error) || error.name
  return startErrors.get(code) ?? `cannot be run: ${code}`
}

/** The texts that an error must not quote: the output, the value of each argument, and tokens within a script. */
const secretsOf = (args: ReadonlyArray<string>, output = ""): ReadonlyArray<string> => [
  output.trim(),
  ...args.map((one) => one.replace(/^-[\w-]*=?/, "")).filter((one) => one.length >= 4),
  ...args.flatMap((one) => one.match(/[\w+%~]{6,}/g) ?? []).filter((word) => !/^[a-z]{6,12}$/.test(word))
]

/** The last line that the program wrote to stderr usually has the reason. */
const endError = (
  code: number | null,
  signal: string | null,
  messages: string | undefined,
  secrets: ReadonlyArray<string>
): string => {
  const how = code === null ? `was ended by ${signal ?? "a signal"}` : `ended with exit code ${code}`
  const last = messages?.trim().split("\n").at(-1)?.trim() ?? ""
  const shown = hideSecrets(last, secrets)
    .slice(0, shownCharacters)
  return shown === "" ? how : `${how}: ${shown}`
}
