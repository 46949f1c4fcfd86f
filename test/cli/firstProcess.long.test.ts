// The program as process 1 of a container: signals without a handler, and orphans. product/e2e/watchdog.long.deno-release.test.ts has the hang.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { onlyIf } from "../support/applicable.ts"
import { asFirstProcess, mayBeFirstProcess } from "../support/firstProcess.ts"
import { EmqttdProcess } from "./EmqttdProcess.ts"

let directory = ""
let program: EmqttdProcess | undefined
/** Accepts clients and never responds. */
let server: net.Server
let port = 0

beforeEach(async () => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-first-"))
  server = net.createServer((socket) => socket.on("error", () => {}).resume()).listen(0, "127.0.0.1")
  await once(server, "listening")
  port = (server.address() as net.AddressInfo).port
})
afterEach(() => {
  program?.kill()
  server.close()
  fs.rmSync(directory, { recursive: true, force: true })
})

const childrenOf = (pid: number): ReadonlyArray<number> =>
  spawnSync("pgrep", ["-P", String(pid)], { encoding: "utf8" }).stdout.split("\n").filter(Boolean).map(Number)

const start = (...args: ReadonlyArray<string>) =>
  program = new EmqttdProcess(args, { cwd: directory, within: asFirstProcess })

const firstOf = ({ pid }: EmqttdProcess): number => childrenOf(pid)[0] ?? assert.fail("process 1 has ended")

describe("process 1", onlyIf(mayBeFirstProcess && spawnSync("pgrep", ["-V"]).status === 0), () => {
  it("ends on a signal that it does not handle", async () => {
    const pub = start("pub", "-h", "127.0.0.1", "-p", String(port), "-t", "a", "-m", "b")
    await once(server, "connection")
    process.kill(firstOf(pub), "SIGINT")
    assert.strictEqual((await pub.ended).code, 130)
  })

  it("reaps the orphans of a password command, and stops gracefully", async () => {
    fs.writeFileSync(
      path.join(directory, "emqttd.toml"),
      `[listeners.ws]
       enabled = false
       [bridges.cloud]
       addresses = ["mqtt://127.0.0.1:${port}"]
       username = "edge"
       password_command = ["/bin/sh", "-c", "[ -e ran ] || (sleep 0.1 &); touch ran; echo secret"]
       topics = [{ filter = "a/#", direction = "out" }]`
    )
    const asked = once(server, "connection")
    const broker = start("--host", "127.0.0.1", "--port", "0")
    await broker.told(/is ready/)
    await asked
    const first = firstOf(broker)
    while (childrenOf(first).length > 0) await pause(100)
    process.kill(first, "SIGTERM")
    assert.strictEqual((await broker.ended).code, 0)
    assert.include(broker.stderr, 'msg="stopped"')
  })
})
