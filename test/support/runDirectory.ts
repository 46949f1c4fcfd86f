// A temporary folder that all test files of one run share, for servers and for files that are costly to make.
// test/runner/globalSetup.ts makes it. A script that uses the servers of the tests gets one until its exit.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { errorCode } from "../../src/base/std/errors.ts"
import { signal } from "./signal.ts"

const variable = "TEST_RUN_DIRECTORY"
const patienceMillis = 120_000

const waitUntil = (what: string, holds: () => boolean): void => {
  for (const begun = performance.now(); !holds();) {
    if (performance.now() - begun > patienceMillis) throw new Error(`never happened: ${what}`)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  }
}

/** Returns a function that stops the shared servers and removes the folder. */
export const openRunDirectory = (): () => void => {
  const directory = process.env[variable] = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-run-"))
  fs.chmodSync(directory, 0o755) // servers run as other users
  return () => {
    for (const file of fs.readdirSync(directory).filter((name) => name.endsWith(".pid"))) {
      signal(Number.parseInt(file), "SIGQUIT")
    }
    fs.rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
  }
}

const runDirectory = (): string => {
  if (process.env[variable] === undefined) process.once("exit", openRunDirectory())
  return process.env[variable] ?? ""
}

/** Returns the folder `name`. The first caller of the run fills it with `make`, and all others wait for that. */
export const oncePerRun = (name: string, make: (folder: string) => void): string => {
  const folder = path.join(runDirectory(), name)
  const [done, failed] = [`${folder}.done`, `${folder}.failed`]
  try {
    fs.mkdirSync(folder)
  } catch (error) {
    if (errorCode(error) !== "EEXIST") throw error
    waitUntil(`${name} is made`, () => fs.existsSync(done) || fs.existsSync(failed))
    if (fs.existsSync(done)) return folder
    throw new Error(`another test could not make ${name}: ${fs.readFileSync(failed, "utf8")}`, { cause: error })
  }
  try {
    make(folder)
  } catch (error) {
    fs.writeFileSync(failed, String(error))
    throw error
  }
  fs.writeFileSync(done, "")
  return folder
}

/** The process gets SIGQUIT at the end of the run. */
export const stopAfterRun = (pid: number): void => fs.writeFileSync(path.join(runDirectory(), `${pid}.pid`), "")
