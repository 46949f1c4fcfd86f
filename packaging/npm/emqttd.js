#!/usr/bin/env node
// The command `emqttd` of the npm package. It runs the broker on the Bun that npm has installed with the package, and passes on arguments, signals and the exit
// status. It is plain JavaScript because Node.js starts it.
import { spawn } from "node:child_process"
import { existsSync } from "node:fs"
import { constants } from "node:os"
import { fileURLToPath } from "node:url"
import { findBun } from "./findBun.js"

const main = fileURLToPath(new URL("../../dist/npm/main.js", import.meta.url))
/** The broker listens for these signals. */
const signals = ["SIGINT", "SIGTERM", "SIGHUP"]

const unavailable = (reason) => {
  console.error(`emqttd: ${reason}`)
  process.exit(69)
}

if (!existsSync(main)) {
  unavailable("the package was not built. Install it from git without --ignore-scripts, or install the file of a release.")
}

if (process.versions.bun !== undefined) {
  process.argv[1] = main
  await import(main)
} else {
  const program = findBun()
  if (program === undefined) {
    unavailable("Bun, which runs the broker, is missing. Install the package again without --omit=optional.")
  }
  const args = [main, ...process.argv.slice(2)]
  // Newer releases of Node.js can put the broker in the place of this process.
  if (process.execve !== undefined && process.platform !== "win32") {
    process.execve(program, [program, ...args], process.env)
  }
  const broker = spawn(program, args, { stdio: "inherit" })
  for (const signal of signals) {
    // A terminal sends Ctrl-C to the broker too, and a second SIGINT would end it at once.
    process.on(signal, () => signal === "SIGINT" && process.stdin.isTTY ? undefined : broker.kill(signal))
  }
  broker.on("exit", (code, signal) => process.exit(code ?? 128 + constants.signals[signal]))
}
