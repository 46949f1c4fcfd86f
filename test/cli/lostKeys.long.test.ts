// `ctl certificates client` behind a relay that loses responses.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"
import { eventually } from "../support/eventually.ts"

it("a certificate whose key is lost is revoked, or the command names it", async (test) => {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-lost-"))
  const socket = path.join(cwd, "real.sock")
  const node = new DurableBroker((settings) => ({ ...settings, admin: { ...defaultSettings.admin, socket } }))
  await node.start()
  let fault: "cut" | "down" | "hang" = "cut"
  let hasLost = false
  const relay = net.createServer((client) => {
    const server = net.connect(socket)
    let isIssuing = false
    client.on("error", () => {}).on("close", () => server.destroy())
    // The broker closes after its response. A command that hangs must not notice that.
    server.on("error", () => {}).on("close", () => (isIssuing && fault === "hang") || client.destroy())
    client.on("data", (bytes) => {
      isIssuing ||= bytes.includes("POST /api/v1/certificates/clients ")
      if (hasLost && fault === "down") client.destroy()
      else server.write(bytes)
    })
    server.on("data", (bytes) => {
      if (!isIssuing) return void client.write(bytes)
      hasLost = true
      if (fault !== "hang") client.destroy()
    })
  }).listen(path.join(cwd, "relay.sock"))
  test.onTestFinished(async () => {
    relay.close()
    await node.stop()
    fs.rmSync(cwd, { recursive: true })
  })
  const ctl = (...args: ReadonlyArray<string>) => ["ctl", "--socket", path.join(cwd, "relay.sock"), ...args]
  const recordOf = (name: string) =>
    [...node.broker.builtIn.clientCertificates.values()].find((one) => one.name === name)

  const cut = await run(ctl("certificates", "client", "cut"), { cwd })
  assert.include(cut.stderr, `certificate ${recordOf("cut")?.serial} is revoked`)
  assert.isNumber(recordOf("cut")?.revoked_at)
  assert.notStrictEqual(cut.code, 0)
  assert.isFalse(fs.existsSync(path.join(cwd, "cut.key")))
  ;[fault, hasLost] = ["down", false]
  const down = await run(ctl("certificates", "client", "down"), { cwd })
  assert.include(down.stderr, `revoke --serial ${recordOf("down")?.serial}`)
  ;[fault, hasLost] = ["hang", false]
  fs.writeFileSync(path.join(cwd, "devices.csv"), "name,password\nkilled,0123456789abcdef\n")
  const importing = ctl("devices", "import", "devices.csv", "--existing=skip", "--certificates=.")
  const killed = new EmqttdProcess(importing, { cwd })
  await eventually("the certificate is issued", () => hasLost)
  killed.signal("SIGKILL")
  await killed.ended
  assert.include((await run(importing, { cwd })).stderr, `revoke --serial ${recordOf("killed")?.serial}`)
})
