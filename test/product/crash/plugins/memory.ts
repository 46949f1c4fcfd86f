// A plugin for MemoryWatch.ts. It collects all garbage of the broker, and replaces the payload with the bytes that remain.
import process from "node:process"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"

const liveBytes = (): number => {
  // Bun's result includes the memory of buffers.
  if (typeof Bun !== "undefined") return Number(Bun.gc(true))
  setFlagsFromString("--expose-gc")
  // V8 frees buffers after a collection, at the latest when the next one begins.
  runInNewContext("gc(); gc()")
  const { external, heapUsed } = process.memoryUsage()
  return heapUsed + external
}

export default { api: 1, topics: ["memory/#"], hooks: { onMessage: () => ({ payload: String(liveBytes()) }) } }
