// The memory that this thread keeps after a full garbage collection. Resident memory would depend on the collector.
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"

const collect = (): void => {
  if (globalThis.Bun !== undefined) return void Bun.gc(true)
  setFlagsFromString("--expose-gc")
  runInNewContext("gc")()
}

export const liveBytes = (): number => {
  // V8 frees buffers in the background, and finishes that work before its next collection.
  collect()
  collect()
  const { external, heapUsed } = process.memoryUsage()
  return heapUsed + external
}
