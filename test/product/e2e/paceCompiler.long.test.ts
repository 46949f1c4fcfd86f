// The program defers Bun's compiler during its start. Afterwards only a quiet single node with little memory does so.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { isMemorySmall } from "../../../src/base/platform/memoryLimit.ts"
import { runtime } from "../../../src/base/platform/runtimeName.ts"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { onlyIf } from "../../support/applicable.ts"

const [starting, usual, quiet] = [50, 1, 300]

const start = (memoryMib: number, ...args: ReadonlyArray<string>) => {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-pace-"))
  const broker = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0", ...args], {
    cwd,
    program: "test/product/e2e/support/watchedCompiler.ts",
    environment: { MEMORY_MIB: String(memoryMib) }
  })
  onTestFinished(async () => {
    broker.kill()
    await broker.ended
    fs.rmSync(cwd, { recursive: true })
  })
  /** Waits until the broker is ready, and has set that many policies. */
  const policies = (count: number) =>
    broker.until(`${count} policies`, (stderr) => {
      const all = [...stderr.matchAll(/^policy (\d+)\n/gm)].map(([, scale]) => Number(scale))
      return all.length >= count && stderr.includes("is ready") ? all : null
    })
  return { broker, policies }
}

describe("the compiler", onlyIf(runtime === "bun" && process.platform !== "win32"), () => {
  it("waits on a small machine, except while the broker is busy", async () => {
    const { broker, policies } = start(1_024)
    expect(await policies(2)).toEqual([starting, quiet])
    broker.signal("SIGUSR2")
    await policies(3)
    broker.signal("SIGUSR2")
    expect(await policies(4)).toEqual([starting, quiet, usual, quiet])
  })

  it("does not wait on a large machine", onlyIf(!isMemorySmall()), async () => {
    const { policies } = start(4_096)
    expect(await policies(2)).toEqual([starting, usual])
  })

  it("does not wait in a cluster", async () => {
    const { policies } = start(1_024, "--set", "cluster.listen=unix:cluster.sock")
    expect(await policies(2)).toEqual([starting, usual])
  })
})
