// Gives a new SQLite store the thread of a closed one. Tests start thousands of brokers in their own process, and a new
// thread is most of such a start. Brokers in child processes always start new threads.
// Invariant: only a thread that has confirmed "Close" is used again.
import type { Worker } from "node:worker_threads"
import { threads } from "../../src/base/platform/threads.ts"

const mostIdle = 4
const idle: Array<Worker> = []
const { startLean: start } = threads

const lend = (thread: Worker): Worker => {
  const { postMessage, terminate } = Object.getPrototypeOf(thread)
  let closeId: number | undefined
  let isClosed = false
  thread.ref()
  thread.on("message", ({ _tag, id }) => isClosed = _tag === "Done" && id === closeId)
  thread.postMessage = (request, transfer) => {
    closeId = request.ask._tag === "Close" ? request.id : undefined
    isClosed = false
    postMessage.call(thread, request, transfer)
  }
  thread.terminate = async () => {
    if (!isClosed || idle.length === mostIdle) return terminate.call(thread)
    for (const event of ["message", "error", "exit"]) thread.removeAllListeners(event)
    thread.unref()
    idle.push(thread)
    return 0
  }
  return thread
}

threads.startLean = (startedBy, file, workerData) =>
  file === "./writer.ts" ? lend(idle.pop() ?? start(startedBy, file)) : start(startedBy, file, workerData)
