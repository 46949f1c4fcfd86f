// Runs one measurement for overload.ts: it starts a broker and an attacker, and measures the service of its own clients
// in this process.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { Effect } from "effect"
import type { Status } from "../../src/manage/node/api.ts"
import { requestHttpSocket } from "../../src/broker/http/requestHttpSocket.ts"
import { brokerProgram, type Program, sourceProgram } from "../../test/support/brokerCommand.ts"
import type { AttackName, AttackReport } from "./attacks.ts"
import { Service, type ServiceReport } from "./Service.ts"

export interface Measured {
  readonly attack: AttackReport | undefined
  readonly service: ServiceReport
  /** The broker's status at the end of the attack. */
  readonly status: Status
}

export interface Conditions {
  /** Undefined for a measurement without an attack, for comparison. */
  readonly attack: AttackName | undefined
  readonly seconds: number
  /** Number of simultaneous connections of the attacker. */
  readonly connections: number
  /** Settings of the broker, as `key=value`. */
  readonly settings: ReadonlyArray<string>
  /** The text of the settings file, for listeners of other types. */
  readonly file?: string
}

/** A settings file with a TLS listener that closes unfinished handshakes after a second. */
export const tlsListener = (certificate: string, key: string): string =>
  [
    "[listeners.tls]",
    'address = "127.0.0.1"',
    "port = 0",
    `certificate = ${JSON.stringify(certificate)}`,
    `key = ${JSON.stringify(key)}`,
    'handshake_timeout = "1s"',
    ""
  ].join("\n")

const pairs = 10
const perSecond = 20
const warmUpMillis = 500

const run = ({ args: first, command }: Program, args: ReadonlyArray<string>): ChildProcess =>
  spawn(command, [...first, ...args], { stdio: ["ignore", "pipe", "pipe"] })

const loggedPort = (broker: ChildProcess, type: string): Promise<number> =>
  new Promise((resolve, reject) => {
    let told = ""
    broker.stderr?.on("data", (chunk: Buffer) => {
      told += chunk.toString()
      const port = new RegExp(`listening: ${type}://[^ "]*:(\\d+)`).exec(told)?.[1]
      if (port !== undefined && told.includes("is ready")) resolve(Number(port))
    })
    broker.on("close", () => reject(new Error(`the broker did not start:\n${told}`)))
  })

const output = (child: ChildProcess): Promise<string> =>
  new Promise((resolve, reject) => {
    let text = ""
    let stderr = ""
    child.stdout?.on("data", (chunk: Buffer) => (text += chunk.toString()))
    child.stderr?.on("data", (chunk: Buffer) => (stderr += chunk.toString()))
    child.on("close", (code) => code === 0 ? resolve(text) : reject(new Error(`the attacker failed:\n${stderr}`)))
  })

const statusOf = async (folder: string): Promise<Status> => {
  const response = await Effect.runPromise(
    requestHttpSocket(path.join(folder, "data/emqttd.sock"), new URL("http://localhost/api/v1/status"), {
      method: "GET",
      headers: {}
    })
  )
  return await response.json() as Status
}

export const underAttack = async ({ attack, connections, file, seconds, settings }: Conditions): Promise<Measured> => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-overload-"))
  fs.writeFileSync(path.join(folder, "emqttd.toml"), file ?? "")
  const broker = run(brokerProgram, [
    ...["--config", path.join(folder, "emqttd.toml"), "--data", path.join(folder, "data")],
    ...["--host", "127.0.0.1", "--port", "0"],
    ...settings.flatMap((one) => ["--set", one])
  ])
  let attacker: ChildProcess | undefined
  try {
    const [port, attacked] = await Promise.all([
      loggedPort(broker, "tcp"),
      loggedPort(broker, attack === "half-open-tls" ? "tls" : "tcp")
    ])
    const service = await Service.start(port, pairs)
    const work = async (): Promise<readonly [AttackReport | undefined, Status]> => {
      if (attack === undefined) {
        await new Promise((resolve) => setTimeout(resolve, seconds * 1000))
        return [undefined, await statusOf(folder)]
      }
      attacker = run(sourceProgram("scripts/overload/attacker.ts"), [
        attack,
        String(attacked),
        String(connections),
        String(seconds)
      ])
      return [JSON.parse(await output(attacker)) as AttackReport, await statusOf(folder)]
    }
    await service.during(new Promise((resolve) => setTimeout(resolve, warmUpMillis)), perSecond)
    service.forgetLatencies()
    const [report, status] = await service.during(work(), perSecond)
    return { attack: report, service: await service.end(), status }
  } finally {
    attacker?.kill("SIGKILL")
    broker.kill("SIGKILL")
    fs.rmSync(folder, { recursive: true, force: true })
  }
}
