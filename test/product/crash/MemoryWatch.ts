// Watches the live memory of a broker process. A plugin measures it after a full collection, so garbage does not count.
import { join } from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { expect } from "vitest"
import { isLongRun } from "./longOutage.ts"
import { type Door, MiniClient } from "./MiniClient.ts"

/** The settings that the broker needs. */
export const memoryProbe = `
[plugins]
directory = ${JSON.stringify(join(import.meta.dirname, "plugins"))}
[plugin_settings.memory]
in_process = true
`

/** A long queue keeps its oldest 5,000 messages in memory. The limit is below what 50,000 need. */
const restingMegabytes = 16
/** Under load a broker may hold 50,000 queued messages and two full batches of the store. */
const busyMegabytes = 120

export class MemoryWatch {
  private readonly name: string
  private readonly client: MiniClient
  private readonly waiting: Array<(bytes: number) => void>
  private idle = 0
  private resting = NaN
  private peak = 0

  private constructor(name: string, client: MiniClient, waiting: Array<(bytes: number) => void>) {
    this.name = name
    this.client = client
    this.waiting = waiting
  }

  /** Growth counts from now on. `name` must be unique in a cluster. */
  static async start(name: string, door: Door): Promise<MemoryWatch> {
    const waiting: Array<(bytes: number) => void> = []
    const client = await MiniClient.connect(door, {
      clientId: name,
      expiry: 0,
      onPacket: (packet) => waiting.shift()?.(packet.cmd === "publish" ? Number(packet.payload.toString()) : 0)
    })
    client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: `memory/${name}`, qos: 0 }] })
    await new Promise((subscribed) => waiting.push(subscribed))
    const watch = new MemoryWatch(name, client, waiting)
    watch.idle = await watch.megabytes()
    expect(watch.idle).toBeGreaterThan(1)
    if (isLongRun) void watch.follow()
    return watch
  }

  /** Call this without load. It measures again while the broker finishes its work. */
  async expectQueueOnDisk(mostMegabytes = restingMegabytes): Promise<void> {
    const growth = async () => this.resting = await this.growth()
    await expect.poll(growth, { message: this.name, interval: 1_000, timeout: 60_000 }).toBeLessThan(mostMegabytes)
  }

  /** Ends the watch. */
  async expectNoPeak(): Promise<void> {
    await this.growth()
    const { client, name, peak, resting } = this
    client.drop()
    const atRest = Number.isNaN(resting) ? "" : `, ${resting.toFixed(1)} MB at rest`
    process.stdout.write(`${name}: live memory grew by at most ${peak.toFixed(1)} MB${atRest}\n`)
    expect(peak, name).toBeLessThan(busyMegabytes)
  }

  private async follow(): Promise<void> {
    for (; !this.client.closed; await delay(5_000)) await this.growth()
  }

  private async growth(): Promise<number> {
    const growth = await this.megabytes() - this.idle
    this.peak = Math.max(this.peak, growth)
    return growth
  }

  private megabytes(): Promise<number> {
    this.client.send({ cmd: "publish", topic: `memory/${this.name}`, payload: "", qos: 0, dup: false, retain: false })
    return new Promise((resolve) => this.waiting.push((bytes) => resolve(bytes / 1e6)))
  }
}
