// What differs for process 1 of a container. The kernel drops each signal for which it has no handler, even its own
// SIGKILL. And it inherits all orphans, which stay zombies until it waits for them.
import type { ChildProcess } from "node:child_process"
import { tryOr } from "../std/errors.ts"
import { openLibc } from "./openLibc.ts"

export const isFirstProcess = process.pid === 1

interface Libc {
  readonly _exit: (code: number) => void
  readonly waitpid: (pid: number, status: null, options: number) => number
}

/** Undefined if the runtime may not call the C library. */
const openCalls = (): Libc | undefined =>
  openLibc({ _exit: { args: ["i32"], returns: "void" }, waitpid: { args: ["i32", "ptr", "i32"], returns: "i32" } })
    ?.symbols ?? tryOr(() =>
      Reflect.get(globalThis, "Deno").dlopen("libc.so.6", {
        _exit: { parameters: ["i32"], result: "void" },
        waitpid: { parameters: ["i32", "pointer", "i32"], result: "i32" }
      }).symbols, undefined)

let opened: Libc | undefined
const libc = (): Libc | undefined => opened ??= openCalls()

/** The exit codes that a shell or a container's runtime reports for these signals. */
const exitCodes = { SIGINT: 130, SIGKILL: 137, SIGTERM: 143 } as const

/** Ends the process from any thread, without its event loop. In a thread, `process.exit` ends only that thread. */
export const killThisProcess = (): void => {
  if (isFirstProcess) libc()?._exit(exitCodes.SIGKILL)
  else process.kill(process.pid, "SIGKILL")
}

/** Lets SIGINT and SIGTERM end process 1 like any other process, while no other code handles them. */
export const restoreDefaultSignals = (): void => {
  for (const signal of isFirstProcess ? ["SIGINT", "SIGTERM"] as const : []) {
    process.on(signal, () => process.listenerCount(signal) === 1 && process.exit(exitCodes[signal]))
  }
}

const WNOHANG = 1

/** The process groups whose leader has ended, and in which other processes may remain. */
const groups = new Set<number>()

const reap = (): void => {
  for (const group of groups) {
    let found: number
    do found = libc()?.waitpid(-group, null, WNOHANG) ?? -1
    while (found > 0)
    if (found < 0) groups.delete(group)
  }
}

/**
 * Reaps what a `detached` child leaves in its process group, a second after its exit. A process that still runs then
 * waits for the exit of the next child. Waiting for any process would take exit codes away from the runtime.
 */
export const reapOrphansOf = (child: ChildProcess): void => {
  const { pid } = child
  if (!isFirstProcess || pid === undefined) return
  const reapSoon = () => {
    groups.add(pid)
    setTimeout(reap, 1_000).unref()
  }
  // "close" comes later if an orphan holds the pipes until it is killed.
  child.once("exit", reapSoon).once("close", reapSoon)
}
