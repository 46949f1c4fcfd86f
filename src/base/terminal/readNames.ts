// Reads the names for `--generate`. The name "-" stands for the lines of standard input.
import { Effect, Result } from "effect"
import { decodeText } from "../platform/decodeText.ts"
import { ExitCode, exitWith } from "./Exit.ts"

const wrongInput = (message: string) => exitWith(ExitCode.Usage, [`emqttd: ${message}`])

const readInput = async (): Promise<Uint8Array> => {
  const chunks: Array<Uint8Array> = []
  for await (const chunk of process.stdin) chunks.push(chunk)
  return Buffer.concat(chunks)
}

/** Returns at least one name, and each only once. `errorOf` says what is wrong with a name. */
export const readNames = Effect.fnUntraced(function* (name: string, errorOf: (name: string) => string | undefined) {
  if (name !== "-") return [name]
  const text = decodeText(
    yield* Effect.catch(Effect.tryPromise(readInput), () => wrongInput("standard input cannot be read"))
  )
  if (Result.isFailure(text)) return yield* wrongInput(`standard input:${text.failure.line}: ${text.failure.message}`)
  const names = new Set<string>()
  for (const [index, line] of text.success.split("\n").entries()) {
    if (line === "") continue
    const error = names.has(line) ? "this name is repeated" : errorOf(line)
    if (error !== undefined) return yield* wrongInput(`standard input:${index + 1}: ${error}`)
    names.add(line)
  }
  return names.size > 0 ? [...names] : yield* wrongInput("standard input has no names. Send one on each line.")
})
