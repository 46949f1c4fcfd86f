// `emqttd ctl leaked`, and the flag `--leaked` of the commands that delete or replace a credential.
import { Effect } from "effect"
import { Argument, Command } from "effect/cli"
import { counted } from "../../base/std/text.ts"
import { namedArgument, switchFlag } from "../../base/terminal/flags.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, askAndPrint, inHelp } from "../ctl/subcommand.ts"
import type { StoppedMessages } from "./api.ts"
import { credentialKinds } from "./credentialKinds.ts"

export const stoppedLines = (stopped: StoppedMessages | undefined): ReadonlyArray<string> =>
  stopped === undefined ? [] : [
    `stopped: ${counted(stopped.wills, "will")}, ${counted(stopped.delayed_messages, "delayed message")}`,
    ...stopped.missing.map(({ node, reason }) => plain(`Warning: ${node} may still publish some: ${reason}`))
  ]

export const leakedFlag = switchFlag(
  "leaked",
  "Also disconnect its clients, stop its wills and delayed messages, and delete its dead letters"
)

/** The second step of a command with `--leaked`. If it fails, as during an upgrade, `--kick` still disconnects. */
export const declareIf = (isLeaked: boolean, kind: "user" | "key", name: string, kick = false) =>
  !isLeaked ? Effect.undefined : ask((api) => api.leaks.declare({ payload: { kind, name } })).pipe(
    Effect.map(({ stopped }) => stopped),
    Effect.tapError(Effect.fnUntraced(function* () {
      const isKicked = kick && (yield* Effect.isSuccess(ask((api) => api.users.kick({ params: { name } }))))
      const left = isKicked ? "wills and delayed messages are not stopped" : "clients and messages remain"
      printNotice(`The old secret is invalid, but its ${left}. Run: emqttd ctl leaked ${kind} NAME`)
    }))
  )

export const leakedCommand = Command.make("leaked", {
  kind: Argument.Literals("kind", credentialKinds).pipe(Argument.withDescription("The kind of the credential")),
  name: namedArgument("name", "Its name, or TENANT/NAME. For an issuer: the claim iss, or none for tokens without it")
}, (payload) => askAndPrint((api) => api.leaks.declare({ payload }), ({ stopped }) => stoppedLines(stopped))).pipe(
  Command.withDescription(
    "Disconnect the clients of a leaked credential, and stop its wills and delayed messages. Later logins are not affected, so first delete the credential or replace its secret."
  ),
  Command.withShortDescription("Stop the messages that a leaked credential has left"),
  Command.withExamples([{ command: "emqttd ctl leaked user meter-17" }]),
  inHelp("Access", 5.5)
)
