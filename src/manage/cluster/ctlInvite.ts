// `emqttd ctl cluster invite`. The line for the new machine goes to standard output, and all other text to stderr.
import { Console, Effect, Schema } from "effect"
import { Command } from "effect/cli"
import { formatDuration } from "../../config/Quantity.ts"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { readLifetime, switchFlag, textFlag } from "../../terminal/flags.ts"
import { nodeClient, print, printsJson } from "../ctl/subcommand.ts"
import type { InviteRequest } from "./inviteMessages.ts"

const pollMillis = 100
/** The recovery of a large store takes minutes. */
const restartMillis = 5 * 60_000

const send = Effect.fnUntraced(function* (socket: string, request: InviteRequest) {
  const { requestHttpSocket } = yield* Effect.promise(() => import("../../http/requestHttpSocket.ts"))
  const { InviteResponse } = yield* Effect.promise(() => import("./inviteMessages.ts"))
  const body = Buffer.from(JSON.stringify(request))
  const response = yield* requestHttpSocket(socket, new URL("http://localhost/invite"), {
    method: "POST",
    headers: {},
    body
  })
  if (response.status === 404) {
    return { _tag: "Refused", message: "the release of this node has no invitations" } as const
  }
  return yield* Schema.decodeEffect(InviteResponse)(yield* Effect.promise(() => response.text()))
})

const tell = (text: string) => printsJson.use((isJson) => isJson ? Effect.void : Console.error(text))

/** Repeats the request until the node has restarted. */
const requestInvitation = Effect.fnUntraced(
  function* (socket: string, request: Omit<InviteRequest, "is_waiting">) {
    for (let restarted = false, isFirst = true;; isFirst = false) {
      const result = yield* Effect.result(send(socket, { ...request, is_waiting: restarted }))
      if (result._tag === "Success") {
        const response = result.success
        if (response._tag === "Invited") return { ...response, restarted }
        if ("message" in response) return yield* exitWith(ExitCode.Refused, [`emqttd: ${response.message}`])
        if (response._tag === "Restarting") {
          restarted = true
          yield* tell("The broker restarts once to open its cluster port. Its clients will reconnect.")
        }
      } else if (isFirst) {
        return yield* exitWith(ExitCode.Unavailable, [
          `emqttd: no node responds: ${result.failure.message}. Start it, or name its data directory with --data.`
        ])
      }
      yield* Effect.sleep(pollMillis)
    }
  },
  Effect.timeoutOrElse({
    duration: restartMillis,
    orElse: () => exitWith(ExitCode.Unavailable, ["emqttd: the node is not ready yet: see its log, and invite again"])
  })
)

/** A shell would take the brackets of an IPv6 address for a pattern. */
const quoted = (address: string): string => address.startsWith("[") ? `"${address}"` : address

export const inviteCommand = Command.make("invite", {
  lifetime: textFlag("for", "DURATION", "Let the token expire after this time (default 1h, at most 7d)"),
  listen: textFlag(
    "listen",
    "HOST:PORT",
    "Open the cluster port on this address (default: port 4370 on all addresses)"
  ),
  advertise: textFlag(
    "advertise",
    "HOST:PORT",
    "Name the address at which the new machine reaches this one, as behind NAT"
  ),
  force: switchFlag("force", "Restart the broker although its store is in memory, and lose its content")
}, ({ advertise = "", force, lifetime = "1h", listen = "" }) =>
  Effect.gen(function* () {
    const { url, workers: [{ socket }] } = yield* nodeClient
    if (url !== undefined) {
      return yield* exitWith(ExitCode.Usage, [
        "emqttd: a member gets all stored secrets, so invite works only on the local socket. Run it on the node's machine, without --url."
      ])
    }
    const millis = (yield* readLifetime(lifetime, "10m or 1d")) ?? Number.MAX_SAFE_INTEGER
    const { addresses, notes, restarted, token } = yield* requestInvitation(socket, {
      lifetime_millis: millis,
      listen,
      advertise,
      force
    })
    const program = process.argv0 === "./emqttd" ? process.argv0 : "emqttd"
    const command = [program, ...addresses.map((one) => `--cluster ${quoted(one)}`), `--cluster-token ${token}`].join(
      " "
    )
    yield* tell(
      [...notes, `Run this line on the new machine. It works once, within ${formatDuration(millis)}:\n`].join("\n")
    )
    yield* print({ command, token, addresses, expires_in_seconds: millis / 1000, restarted, notes }, () => [command])
  })).pipe(
    Command.withDescription(
      "Print the line with which another machine joins this node. A single node restarts its broker once, to open its cluster port."
    ),
    Command.withShortDescription("Print the line with which another machine joins"),
    Command.withExamples([{ command: "emqttd ctl cluster invite" }])
  )
