// Prints the used memory before, while and after it holds 256 MiB. Test files share a process, so this needs its own.
import { forceCollection } from "../../../src/base/platform/collectGarbage.ts"
import { usedMemory } from "../../../src/base/platform/usedMemory.ts"
import { eventually } from "../../support/eventually.ts"

const mebibyte = 2 ** 20

forceCollection()
const held = Array.from({ length: 4 }, () => Buffer.alloc(0))
const [before, resident] = [usedMemory(), process.memoryUsage.rss()]
for (const at of held.keys()) held[at] = Buffer.alloc(64 * mebibyte, 1)
const peak = usedMemory()
held.length = 0
await eventually("the memory is free", () => {
  forceCollection()
  return usedMemory() < peak - 128 * mebibyte
})
process.stdout.write(JSON.stringify({ before, resident, peak, after: usedMemory() }))
