#!/usr/bin/env node
// The command `emqttd` of the npm package. It runs the broker on the Bun that npm has installed with the package, and passes on arguments, signals and the exit
// status. It is plain JavaScript because Node.js starts it.
import { spawn } from "node:child_process"
import { existsSync, readdirSync, statSync } from "node:fs"
import { createRequire } from "node:module"
import { constants } from "node:os"
import path from "node:path"
import { fileURLToPath } from "node:url"

const main = fileURLToPath(new URL("../../src/main.ts", import.meta.url))
/** What the broker listens for. */
const signals = ["SIGINT", "SIGTERM", "SIGHUP"]

/** Package managers that run no install scripts leave a small text in the place of the program. */
const isProgram = (file) => existsSync(file) && statSync(file).size > 1_000_000

/** The program stands in the package `bun`, or, without its install script, in the package of this platform. */
const findBun = () => {
  const folder = path.dirname(createRequire(import.meta.url).resolve("bun/package.json"))
  const programs = [path.join(folder, "bin", "bun.exe")]
  for (const platforms of [path.join(folder, "..", "@oven"), path.join(folder, "node_modules", "@oven")]) {
    if (!existsSync(platforms)) continue
    for (const name of readdirSync(platforms)) {
      programs.push(path.join(platforms, name, "bin", "bun"), path.join(platforms, name, "bin", "bun.exe"))
    }
  }
  return programs.find(isProgram)
}

if (process.versions.bun !== undefined) {
  process.argv[1] = main
  await import(main)
} else {
  const program = findBun()
  if (program === undefined) {
    console.error("emqttd: Bun, which runs the broker, is missing. Install the package again without --omit=optional.")
    process.exit(69)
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
