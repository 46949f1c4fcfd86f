// Standard input and output in place of a file, for commands that take "-" as its name.
import { Effect } from "effect"
import * as fs from "node:fs"
import { errorCode } from "../std/errors.ts"
import { ExitCode, exitWith } from "./Exit.ts"

export const standardStream = "-"
export const standardInput = 0
export const standardOutput = 1

const pause = new Int32Array(new SharedArrayBuffer(4))

/** Another process may have made the pipe non-blocking. */
const blocking = (transfer: () => number): number => {
  while (true) {
    try {
      return transfer()
    } catch (error) {
      // Windows reports the end of a pipe as an error.
      if (errorCode(error) === "EOF") return 0
      if (errorCode(error) !== "EAGAIN") throw error
      Atomics.wait(pause, 0, 0, 1)
    }
  }
}

export const writeAll = (handle: number, bytes: Uint8Array): void => {
  for (let at = 0; at < bytes.length;) at += blocking(() => fs.writeSync(handle, bytes, at, bytes.length - at))
}

/** Reads a file or a pipe to its end. A chunk is valid until the next one is read. */
export function* chunksOf(handle: number, chunkBytes = 256 * 1024): Generator<Uint8Array, void> {
  const chunk = new Uint8Array(chunkBytes)
  while (true) {
    const length = blocking(() => fs.readSync(handle, chunk, 0, chunkBytes, null))
    if (length === 0) return
    yield chunk.subarray(0, length)
  }
}

export const readStandardInput = (): Buffer => Buffer.concat(Array.from(chunksOf(standardInput), (one) => one.slice()))

/** For binary data. `example` shows the redirection. */
export const refuseTerminal = (stream: { readonly isTTY?: boolean }, example: string) =>
  stream.isTTY === true
    ? exitWith(ExitCode.Usage, [`emqttd: a backup is binary, so it cannot use the terminal. Run: ${example}`])
    : Effect.void
