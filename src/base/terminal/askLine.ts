// Asks the person at the terminal a question. The terminal itself echoes and edits the line.
import { Effect } from "effect"

/** False in a script whose input or output is a file or a pipe. */
export const hasPerson = (): boolean => [process.stdin, process.stdout, process.stderr].every(({ isTTY }) => isTTY)

/** Returns the answer without blanks around it, or undefined at the end of the input. */
export const askLine = (question: string): Effect.Effect<string | undefined> =>
  Effect.callback<string | undefined>((resume) => {
    const { stderr, stdin } = process
    const stop = () => void stdin.off("data", onLine).off("end", onEnd).pause()
    const abandon = () => {
      stop()
      stderr.write("\n")
    }
    const onLine = (line: Uint8Array) => {
      stop()
      resume(Effect.succeed(Buffer.from(line).toString().trim()))
    }
    const onEnd = () => {
      abandon()
      resume(Effect.undefined)
    }
    stderr.write(question)
    stdin.on("data", onLine).on("end", onEnd).resume()
    return Effect.sync(abandon)
  })
