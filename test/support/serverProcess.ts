// For tests that start servers: finds the program, waits until its socket accepts connections, and waits for its end.
import type { ChildProcess } from "node:child_process"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"

/** Searches PATH and the directories in which Debian installs servers. */
export const programAt = (name: string): string | undefined =>
  [...(process.env["PATH"] ?? "").split(path.delimiter), "/usr/sbin", "/sbin"]
    .map((folder) => path.join(folder, name))
    .find((file) => fs.existsSync(file))

/** Where `.ci/run` keeps the programs that it installs. */
export const cacheFolder = (): string =>
  path.join(process.env["XDG_CACHE_HOME"] || path.join(os.homedir(), ".cache"), "emqttd")

/** Finds a program that `.ci/run` has installed from conda-forge into this folder of its cache. */
export const condaProgram = (folder: string, name: string): string | undefined => {
  const file = path.join(cacheFolder(), folder, "bin", name)
  return fs.existsSync(file) ? file : undefined
}

const connects = (socket: string): Promise<boolean> =>
  new Promise((resolve) => {
    const tried = net.connect(socket)
    tried.once("connect", () => {
      tried.destroy()
      resolve(true)
    })
    tried.once("error", () => resolve(false))
  })

/** Waits until the socket accepts connections. Rejects if the process ends first. */
export const untilSocket = async (server: ChildProcess, socket: string): Promise<void> => {
  while (!await connects(socket)) {
    if (server.exitCode !== null || server.signalCode !== null) {
      throw new Error(`${server.spawnfile} ended with ${server.exitCode ?? server.signalCode} before it listened`)
    }
    await delay(20)
  }
}

export const ended = async (server: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> => {
  if (server === undefined || server.exitCode !== null || server.signalCode !== null) return
  const exit = new Promise((resolve) => server.once("exit", resolve))
  server.kill(signal)
  await exit
}

/** The processes that this one has started. Linux only. */
export const childrenOf = (pid: number): ReadonlyArray<number> =>
  fs.readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g)?.map(Number) ?? []

/** The certificate of a server, its key and its CA. */
export interface ServerCertificates {
  readonly ca: string
  readonly cert: string
  readonly key: string
}
