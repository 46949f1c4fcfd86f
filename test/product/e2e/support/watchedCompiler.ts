// Runs the program on a machine with MEMORY_MIB of memory, and prints each policy that its main thread gives the compiler.
// The process seems to use no CPU time. SIGUSR2 switches between that and a full core.
import { createRequire } from "node:module"

createRequire(import.meta.url)("node:os").totalmem = () => Number(process.env["MEMORY_MIB"]) * 2 ** 20
Object.assign(Bun.unsafe, { setJITPolicy: (scale: number) => process.stderr.write(`policy ${scale}\n`) })

let [isBusy, usedMillis, readAt] = [false, 0, 0]
const cpuUsage = () => {
  const now = performance.now()
  if (isBusy) usedMillis += now - readAt
  readAt = now
  return { user: usedMillis * 1000, system: 0 }
}
Object.assign(process, { cpuUsage })
process.on("SIGUSR2", () => {
  cpuUsage()
  isBusy = !isBusy
})

await import("../../../../src/main.ts")
