// Ends a command that failed: prints lines on stderr and sets the exit code. All subcommands use it.
// The codes from 64 on are those of sysexits.h. Scripts and service managers rely on them.
import { Cause, Context, Data, Effect, Exit, Runtime } from "effect"

export const ExitCode = {
  /** A part of the broker crashed too often. */
  Crash: 1,
  /** `emqttd ctl`: the node refused the request or reports a problem. */
  Refused: 1,
  /** `acl test`: the access rules deny the request. */
  Denied: 1,
  /** Wrong usage: an unknown flag or an invalid value. */
  Usage: 2,
  /** A port is in use or not permitted, no node responds, or the remote broker of a bridge cannot be used. */
  Unavailable: 69,
  /** A file cannot be read or written, or the disk is full. */
  InputOutput: 74,
  /** The configuration has errors. */
  Configuration: 78,
  /** A second SIGINT ended the process at once, or a signal ended a command before its work was complete. */
  Interrupted: 130
} as const

/** The end of a command whose message is already printed. Only the exit code is left to set. */
export class ExitWith extends Data.TaggedError("ExitWith")<{ readonly code: number; readonly reason: string }> {
  override readonly [Runtime.errorExitCode] = this.code
  override readonly [Runtime.errorReported] = false
}

/** True if errors are printed as one line of JSON, in the form that the HTTP API uses. */
export const JsonErrors = Context.Reference<boolean>("emqttd/cli/JsonErrors", { defaultValue: () => false })

const tags = new Map<number, string>([
  [ExitCode.Refused, "Refused"],
  [ExitCode.Usage, "Invalid"],
  [ExitCode.Unavailable, "Unavailable"]
])

const withoutPrefix = (lines: ReadonlyArray<string>): ReadonlyArray<string> =>
  lines.map((line) => line.replace(/^emqttd: /, ""))

export const jsonError = (tag: string, lines: ReadonlyArray<string>): string =>
  JSON.stringify({ _tag: tag, message: withoutPrefix(lines).join("\n") })

/** `tag` names the kind of the error in JSON. */
export const exitWith = (
  code: number,
  lines: ReadonlyArray<string>,
  tag = tags.get(code) ?? "Failed"
): Effect.Effect<never, ExitWith> =>
  Effect.gen(function* () {
    if (lines.length > 0 && (yield* JsonErrors)) console.error(jsonError(tag, lines))
    else for (const line of lines) console.error(line)
    return yield* new ExitWith({ code, reason: withoutPrefix(lines).join(" ") })
  })

/** A failure of the work ends the command with its message. */
export const orExit = <A, R>(work: Effect.Effect<A, { readonly message: string; readonly exitCode?: number }, R>) =>
  Effect.catch(work, ({ exitCode = ExitCode.InputOutput, message }) => exitWith(exitCode, [`emqttd: ${message}`]))

let codeAfterSignal = 0

/** For work whose result a script relies on, such as a backup. A signal must not end it with exit code 0. */
export const failIfInterrupted = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.onInterrupt(work, () =>
    Effect.sync(() => {
      console.error("emqttd: interrupted before the work was complete")
      codeAfterSignal = ExitCode.Interrupted
    }))

/**
 * A signal interrupts the main fiber. That is an orderly end: systemd and Docker would count the library's exit code
 * 130 as a failure. A defect is printed here, because the library would print it on stdout.
 */
export const chooseExitCode: Runtime.Teardown = (exit, onExit) => {
  if (Exit.isFailure(exit)) {
    if (Cause.hasInterruptsOnly(exit.cause)) return onExit(codeAfterSignal)
    if (Runtime.getErrorReported(Cause.squash(exit.cause))) console.error(`emqttd: ${Cause.pretty(exit.cause)}`)
  }
  Runtime.defaultTeardown(exit, onExit)
}
