// A node as a real process whose stores outlive it: it can start again with another number of workers. And devices that
// sleep on such nodes while messages wait for them.
import { assert } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { EmqttdProcess, type Ended } from "../cli/EmqttdProcess.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"

export class StoredNode implements Disposable {
  readonly directory = mkdtempSync(join(tmpdir(), "emqttd-stored-"))
  readonly data = join(this.directory, "data")
  readonly port: number
  /** The arguments of the broker and of all commands. */
  args: ReadonlyArray<string>
  private running: EmqttdProcess | undefined

  private constructor(port: number, args: ReadonlyArray<string>) {
    this.port = port
    this.args = args
  }

  static async make(...args: ReadonlyArray<string>): Promise<StoredNode> {
    return new StoredNode(await freePort(), args)
  }

  get log(): string {
    return this.running?.stderr ?? ""
  }

  /** Does not wait for the start. */
  launch(workers: number, executable?: string, within?: ReadonlyArray<string>): EmqttdProcess {
    const listen = ["--host", "127.0.0.1", "--port", `${this.port}`, "--set", "listeners.ws.enabled=false"]
    const own = ["--data", this.data, "--workers", `${workers}`, "--set", "cluster.drain_timeout=0s", ...listen]
    const environment = { EMQTTD_HTTP__ENABLED: "false" }
    return this.running = new EmqttdProcess([...own, "--log-format", "logfmt", ...this.args], {
      environment,
      executable,
      within
    })
  }

  async start(workers: number, executable?: string): Promise<void> {
    await this.launch(workers, executable).told(workers > 1 ? /all workers are ready/ : /is ready/)
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    this.running?.signal(signal)
    await this.running?.ended
  }

  /** Runs the command in the process of the test. */
  run(...command: ReadonlyArray<string>): Promise<Ended> {
    return this.runOn(this.data, ...command)
  }

  runOn(data: string, ...command: ReadonlyArray<string>): Promise<Ended> {
    return runInProcess([...command, "--data", data, ...this.args])
  }

  /** Ends the parent and all workers at once, as the loss of the machine does. */
  async kill(): Promise<void> {
    const { ended, pid } = this.running ?? assert.fail("the node does not run")
    const workers = spawnSync("pgrep", ["-P", String(pid)], { encoding: "utf8" }).stdout.match(/\d+/g) ?? []
    for (const one of [pid, ...workers]) process.kill(Number(one), "SIGKILL")
    await ended
  }

  /** Returns the output of a command that has to succeed. */
  async succeeds(...command: ReadonlyArray<string>): Promise<string> {
    const { code, stderr, stdout } = await this.run(...command)
    assert.strictEqual(code, 0, stderr)
    return stdout
  }

  /** The members as "name status link". */
  async members(): Promise<ReadonlyArray<string>> {
    const { members } = JSON.parse((await this.run("ctl", "cluster", "status", "--json")).stdout)
    return members.map(({ link, name, status }: Record<string, string>) => `${name} ${status} ${link}`)
  }

  async linked(count: number): Promise<void> {
    await eventually(`${count} members`, async () => {
      const members = await this.members()
      return members.length === count && members.every((member) => / alive (self|up)$/.test(member))
    })
  }

  [Symbol.dispose](): void {
    this.running?.kill()
    rmSync(this.directory, { recursive: true, force: true })
  }
}

/** Two nodes of one cluster on the network. */
export const twoNodes = async (...args: ReadonlyArray<string>) => {
  const first = await freePort(6)
  const at = (name: string, own: number, other: number) =>
    StoredNode.make(
      "--node-name",
      name,
      "--cluster-listen",
      `127.0.0.1:${own}`,
      "--cluster",
      `127.0.0.1:${other}`,
      ...args
    )
  return [await at("a@test", first, first + 4), await at("b@test", first + 4, first)] as const
}

export const connectDevice = async (port: number, clientId: string) => {
  const client = await TestClient.open(port, 5)
  client.sendConnect({ clientId, clean: false, properties: { sessionExpiryInterval: 10_000 } })
  const { reasonCode, sessionPresent } = await client.receive("connack")
  return { client, reasonCode, sessionPresent }
}

/** So many that each worker gets some. */
export const devices = Array.from({ length: 24 }, (_, index) => `device-${index}`)

/** Each device subscribes to its name and goes away. */
export const putToSleep = async (port: number): Promise<void> => {
  for (const device of devices) {
    const { client } = await connectDevice(port, device)
    await client.subscribe(device, 2)
    await client.disconnect()
  }
}

/** A member may not know a new subscription yet. So this repeats a message that had no subscriber. */
export const sendToAll = async (port: number, payload: string): Promise<void> => {
  const client = await (await TestClient.open(port, 5)).connect()
  for (const topic of devices) {
    await eventually(`${topic} has a subscriber`, async () => {
      client.send({ cmd: "publish", topic, payload, qos: 1, messageId: 1, dup: false, retain: false })
      return (await client.receive("puback")).reasonCode === 0
    })
  }
  await client.disconnect()
}

/** Each device has its session, and gets exactly these messages. */
export const wakeAll = async (port: number, payloads: ReadonlyArray<string>): Promise<void> => {
  await Promise.all(devices.map(async (device) => {
    const { client, sessionPresent } = await connectDevice(port, device)
    assert.isTrue(sessionPresent, device)
    const got = await client.receivePublishes(payloads.length)
    assert.deepStrictEqual(got.map(({ payload }) => String(payload)), payloads, device)
    for (const packet of got) await client.acknowledge(packet)
    await client.expectNothing()
    await client.disconnect()
  }))
}
