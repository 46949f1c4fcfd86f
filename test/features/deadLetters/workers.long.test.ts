// `emqttd ctl` lists the dead letters of the whole cluster, also through the sockets of a node with workers.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"

it("a node with workers names the member of each entry, and the absent ones", async ({ onTestFinished }) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-letters-"))
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }))
  const port = await freePort(5)
  const start = async (name: string, first: number, ...more: ReadonlyArray<string>) => {
    const broker = new EmqttdProcess([
      ...["--data", path.join(folder, name), "--node-name", `${name}@test`, "--set", "listeners.ws.enabled=false"],
      ...["--host", "127.0.0.1", "--port", `${first}`, "--cluster-listen", `127.0.0.1:${first + 1}`, ...more]
    ])
    onTestFinished(async () => void (broker.signal("SIGTERM"), await broker.ended))
    await broker.told(/is ready/)
    return broker
  }
  const ctl = async (...args: ReadonlyArray<string>) =>
    JSON.parse((await run(["ctl", ...args, "--json", "--data", path.join(folder, "many")])).stdout)
  await start("many", port, "--workers", "2")
  const single = await start("single", port + 3, "--cluster", `127.0.0.1:${port + 1}`)
  await single.told(/version has risen/)

  const onSingle = ["-h", "127.0.0.1", "-p", `${port + 3}`, "-q", "1", "-t", "orders"]
  await run(["sub", "-i", "ingest", "-c", "-E", ...onSingle])
  await run(["pub", "-m", "paid", ...onSingle])
  await run(["sub", "-i", "ingest", "-E", ...onSingle])
  await eventually("the entry is listed", async () => (await ctl("dead-letters", "list")).total === 1)
  assert.strictEqual((await ctl("dead-letters", "list")).dead_letters[0].node, "single@test")

  single.kill()
  await single.ended
  assert.deepStrictEqual((await ctl("dead-letters", "list")).missing.map(({ node }) => node), ["single@test"])
})
