// Debian's Mosquitto as the remote broker of a bridge, with a listener for each transport on loopback.
import { type ChildProcess, spawn } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { connect } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { certificates } from "./certificates.ts"
import { freePort } from "./freePort.ts"
import { ended, programAt } from "./serverProcess.ts"

export const mosquittoMissing: string | undefined = programAt("mosquitto") === undefined
  ? "mosquitto not found"
  : undefined

const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ port, host: "127.0.0.1" })
    socket.once("connect", () => {
      socket.destroy()
      resolve(true)
    })
    socket.once("error", () => resolve(false))
  })

export class Mosquitto {
  readonly addresses: ReadonlyArray<string>
  private readonly folder: string
  private readonly child: ChildProcess

  private constructor(port: number, more: ReadonlyArray<string>) {
    this.folder = mkdtempSync(join(tmpdir(), "emqttd-mosquitto-"))
    this.addresses = ["mqtt", "ws", "mqtts", "wss"].map((scheme, index) => `${scheme}://127.0.0.1:${port + index}`)
    const files = certificates()
    const tls = [
      `cafile ${files.file("ca.crt")}`,
      `certfile ${files.file("server.crt")}`,
      `keyfile ${files.file("server.key")}`
    ]
    const file = join(this.folder, "mosquitto.conf")
    writeFileSync(
      file,
      [
        // Without this line, a Mosquitto started by root changes to a user who cannot read the files.
        "user root",
        "persistence false",
        "allow_anonymous true",
        ...more,
        ...[[], ["protocol websockets"], tls, ["protocol websockets", ...tls]].flatMap((lines, index) => [
          `listener ${port + index} 127.0.0.1`,
          ...lines
        ])
      ].join("\n")
    )
    this.child = spawn(programAt("mosquitto") ?? "mosquitto", ["-c", file], { stdio: "ignore" })
  }

  static async start(more: ReadonlyArray<string> = []): Promise<Mosquitto> {
    const port = await freePort(4)
    const server = new Mosquitto(port, more)
    while (!await isListening(port + 3)) {
      if (server.child.exitCode !== null) throw new Error(`mosquitto ended with ${server.child.exitCode}`)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    return server
  }

  async stop(): Promise<void> {
    await ended(this.child, "SIGTERM")
    rmSync(this.folder, { recursive: true, force: true })
  }
}
