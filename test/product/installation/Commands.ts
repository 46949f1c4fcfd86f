// A back end that sends two commands a second over HTTP, each to the next machine and with a receipt. It repeats none.
import { setTimeout as delay } from "node:timers/promises"
import type { Cluster } from "./Cluster.ts"
import type { Message } from "./count.ts"
import type { Diary } from "./Diary.ts"
import type { Plant } from "./Plant.ts"

interface Receipt {
  readonly id: string
  readonly is_final: boolean
  readonly receivers: ReadonlyArray<{ readonly name: string; readonly outcome: string; readonly reason?: string }>
}

export class Commands {
  /** By the ID of the receipt. */
  private readonly sent = new Map<string, Message>()
  private readonly cluster: Cluster
  private readonly plant: Plant
  private readonly diary: Diary
  private authorization = ""
  private calls = 0
  private isRunning = true

  constructor(cluster: Cluster, plant: Plant, diary: Diary) {
    this.cluster = cluster
    this.plant = plant
    this.diary = diary
  }

  async switchOn(): Promise<void> {
    const [key = ""] = (await this.cluster.ctl(["keys", "add", "commands"])).split("\n")
    this.authorization = `Basic ${btoa(key)}`
    void this.sendAll()
  }

  stop(): void {
    this.isRunning = false
  }

  /** Each receipt becomes final, and says of each receiver what that one has really got. */
  async verify(): Promise<void> {
    const { diary, plant, plant: { receivers } } = this
    this.stop()
    // No receipt is final while a receiver still has the command in its queue.
    await plant.served()
    const open = new Map(this.sent)
    const outcomes: Record<string, number> = {}
    await diary.until("each receipt is final and true", async () => {
      const got = new Map(receivers.map(({ name, payloads }) => [name, new Set(payloads)]))
      const wrong: Array<string> = []
      for (const [id, message] of open) {
        const receipt = await this.call(`/${id}`)
        const told = receipt?.receivers.map(({ name, outcome }) => `${name} ${outcome}`).sort().join()
        const seen = receivers.filter(({ wants }) => wants(message))
          .map(({ name }) => `${name} ${got.get(name)?.has(message.payload) ? "acknowledged" : "lost"}`).sort().join()
        // A node whose power fails between a delivery and its commit cannot report it.
        const unreported = receipt?.receivers.filter(({ reason }) => reason === "unreported") ?? []
        const isHonest = unreported.length > 0 &&
          receipt!.receivers.every((one) => unreported.includes(one) || seen.includes(`${one.name} ${one.outcome}`))
        if (receipt?.is_final !== true || (told !== seen && !isHonest)) {
          wrong.push(`${id} of ${message.payload.slice(0, 40)} should say ${seen}: ${JSON.stringify(receipt)}`)
          continue
        }
        open.delete(id)
        for (const { outcome, reason = outcome } of receipt.receivers) outcomes[reason] = (outcomes[reason] ?? 0) + 1
      }
      return wrong
    }, { minutes: 2, pauseMillis: 5_000 })
    if (this.sent.size === 0) throw new Error("no command has got a receipt")
    if ((outcomes["unreported"] ?? 0) > this.sent.size / 100) throw new Error(`unreported: ${outcomes["unreported"]}`)
    diary.step(`${this.sent.size} receipts agree with their receivers: ${JSON.stringify(outcomes)}`)
  }

  private async sendAll(): Promise<void> {
    for (; this.isRunning; await delay(500)) {
      const message = this.plant.record({ tenant: "", publisher: "commands", qos: 1 })
      const { payload, qos, topic } = message
      const receipt = await this.call("", JSON.stringify({ topic, payload, qos }))
      if (receipt === undefined) continue
      message.state = "acknowledged"
      this.sent.set(receipt.id, message)
    }
  }

  /** Returns nothing if the machine is off, or responds with an error. */
  private async call(path: string, body?: string): Promise<Receipt | undefined> {
    const { machines } = this.cluster
    const { dashboard, name } = machines[this.calls++ % machines.length]!
    try {
      const response = await fetch(`${dashboard}/api/v1/receipts${path}`, {
        headers: { authorization: this.authorization },
        signal: AbortSignal.timeout(60_000),
        ...body === undefined ? {} : { method: "POST", body }
      })
      const text = await response.text()
      if ([200, 202, 203, 424].includes(response.status)) return JSON.parse(text)
      this.diary.note(`[${name}] receipts${path}: ${response.status} ${text}`)
    } catch (error) {
      this.diary.note(`[${name}] receipts${path}: ${error}`)
    }
    return undefined
  }
}
