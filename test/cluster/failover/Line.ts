// Keeps a client connected, as the firmware of a device does. It pings, gives a silent connection up, and tries again
// after each failure. Invariant: the client has at most one socket at a time.
import { setTimeout as delay } from "node:timers/promises"
import type { Door, MiniClient } from "../../product/crash/MiniClient.ts"

export interface Client {
  readonly name: string
  readonly client: MiniClient | undefined
  connect(door: Door, signal: AbortSignal): Promise<void>
}

/** The times of one CONNECT, on the monotonic clock. */
export interface Attempt {
  readonly from: number
  to: number
}

const pingMillis = 1_000
const silenceMillis = 3_000
/** This is longer than `cluster.claim_timeout`, so a living node can refuse the client. */
const connackMillis = 7_000
const retryMillis = 200

export class Line {
  readonly device: Client
  readonly attempts: Array<Attempt> = []
  /** How often the broker or the proxy has closed an accepted connection. */
  disconnections = 0
  isAwake = false
  private readonly door: Door
  private readonly tell: (event: string) => void
  private socket = new AbortController()
  private isRunning = false

  constructor(device: Client, door: Door, tell: (event: string) => void) {
    this.device = device
    this.door = door
    this.tell = (event) => tell(`${device.name} ${event}`)
  }

  wake(): void {
    this.isAwake = true
    if (!this.isRunning) void this.run()
  }

  /** The device switches its radio off, also in the middle of an exchange. */
  sleep(): void {
    this.isAwake = false
    this.socket.abort()
  }

  private async run(): Promise<void> {
    this.isRunning = true
    while (this.isAwake) {
      this.socket = new AbortController()
      const client = await this.connect()
      if (client !== undefined) await this.watch(client)
      this.socket.abort()
      await delay(retryMillis)
    }
    this.isRunning = false
  }

  private async connect(): Promise<MiniClient | undefined> {
    const attempt = { from: performance.now(), to: Infinity }
    this.attempts.push(attempt)
    const late = setTimeout(() => this.socket.abort(), connackMillis)
    this.tell("connects")
    try {
      await this.device.connect(this.door, this.socket.signal)
      this.tell(`has CONNACK, session present ${this.device.client?.sessionPresent}`)
      return this.device.client
    } catch (error) {
      this.tell(this.socket.signal.aborted ? "gives its CONNECT up" : `is refused: ${error}`)
      return undefined
    } finally {
      clearTimeout(late)
      attempt.to = performance.now()
    }
  }

  private async watch(client: MiniClient): Promise<void> {
    const pings = setInterval(() => {
      if (performance.now() - client.heardAt > silenceMillis) this.socket.abort()
      else client.send({ cmd: "pingreq" })
    }, pingMillis)
    await client.ended
    clearInterval(pings)
    const { aborted } = this.socket.signal
    if (!aborted) this.disconnections++
    this.tell(aborted ? "closes its connection" : "is disconnected")
  }
}
