// Asks for a password for `emqttd passwd` and `emqttd ctl users`. On a terminal it asks twice, without echo. Otherwise
// it reads the first line of standard input. At the end the terminal is in its former state, after a failure too.
import { Data, Effect } from "effect"

export class PasswordNotGiven extends Data.TaggedError("PasswordNotGiven")<{ readonly message: string }> {}

const longest = 65_535

/** Reads one line. A terminal is in raw mode, so this also handles the keys for erase, interrupt and end of input. */
const readLine = (prompt: string, isTerminal: boolean): Effect.Effect<string, PasswordNotGiven> =>
  Effect.callback<string, PasswordNotGiven>((resume) => {
    const { stdin } = process
    const decoder = new TextDecoder()
    let line = ""
    if (isTerminal) {
      process.stderr.write(prompt)
      stdin.setRawMode(true)
    }
    const leave = (result: Effect.Effect<string, PasswordNotGiven>) => {
      stdin.off("data", onData)
      stdin.off("end", onEnd)
      stdin.pause()
      if (isTerminal) {
        stdin.setRawMode(false)
        process.stderr.write("\n")
      }
      resume(result)
    }
    const notGiven = (message: string) => leave(Effect.fail(new PasswordNotGiven({ message })))
    const onEnd = () =>
      line === ""
        ? notGiven("the password is missing. Type it, or send it to standard input.")
        : leave(Effect.succeed(line))
    const onData = (chunk: Uint8Array) => {
      for (const character of decoder.decode(chunk, { stream: true })) {
        if (character === "\n" || character === "\r") return leave(Effect.succeed(line))
        // The decoder puts U+FFFD in place of bytes that are not UTF-8. No client could log in with such a password.
        if (character === "\uFFFD") return notGiven("the password is not in UTF-8. Nothing was changed.")
        if (isTerminal && character === "\u0003") return notGiven("interrupted")
        if (isTerminal && character === "\u0004") return onEnd()
        if (isTerminal && (character === "\u007f" || character === "\b")) line = Array.from(line).slice(0, -1).join("")
        else if (isTerminal && character === "\u0015") line = ""
        else line += character
        if (line.length > longest) return notGiven("a password has at most 65,535 bytes")
      }
    }
    stdin.on("data", onData)
    stdin.on("end", onEnd)
    stdin.resume()
  })

/** For a secret that exists already, so it is asked for only once. */
export const askOnce = (label: string) => readLine(`${label}: `, process.stdin.isTTY === true)

/** With `mayBeEmpty`, an empty answer is not asked for a second time. */
export const askPassword = Effect.fnUntraced(function* (user: string, mayBeEmpty = false) {
  if (process.stdin.isTTY !== true) return yield* readLine("", false)
  const first = yield* readLine(`Password for ${user}: `, true)
  if (mayBeEmpty && first === "") return first
  const second = yield* readLine("Repeat the password: ", true)
  if (first !== second) {
    return yield* new PasswordNotGiven({ message: "the two passwords differ. Nothing was changed." })
  }
  return first
})
