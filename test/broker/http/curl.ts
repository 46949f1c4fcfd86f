// Runs the real curl. Returns what it prints, with its errors at the end.
import { spawn } from "node:child_process"

export const curl = (...args: ReadonlyArray<string>): Promise<string> =>
  new Promise((resolve, reject) => {
    const child = spawn("curl", ["--silent", "--show-error", "--noproxy", "*", "--max-time", "60", ...args])
    let [text, errors] = ["", ""]
    child.stdout.on("data", (chunk: Buffer) => (text += chunk.toString()))
    child.stderr.on("data", (chunk: Buffer) => (errors += chunk.toString()))
    child.once("error", reject)
    child.once("close", () => resolve(text + errors))
  })
