// TCP in memory. Bytes arrive in order after a delay. A cut holds them back until it heals, as retransmission does.
import type { TcpHandlers, TcpSocket } from "../../../src/base/platform/Tcp.ts"
import type { Process, World } from "./World.ts"

export class Socket implements TcpSocket {
  readonly remoteAddress = "127.0.0.1"
  /** As on a Unix socket, so that links need no encryption. */
  readonly remotePort = 0
  readonly bufferedBytes = 0
  readonly process: Process
  other: Socket
  isClosed = false
  private readonly network: Network
  private readonly handlers: TcpHandlers<unknown>
  private state: unknown
  /** The bytes on their way to this socket. Null stands for the end of the stream. */
  private readonly incoming: Array<Buffer | null> = []
  /** How many of them have had their delay. */
  private due = 0
  private lastAt = 0
  private isPaused = true
  private hasEnded = false

  constructor(network: Network, process: Process, handlers: TcpHandlers<unknown>) {
    this.network = network
    this.process = process
    this.handlers = handlers
    network.sockets.add(this)
  }

  open(): void {
    this.isPaused = false
    this.state = this.handlers.open(this)
    this.read()
  }

  write(buffer: Buffer, start: number, end: number): boolean {
    if (this.hasEnded) return true
    const copy = Buffer.allocUnsafeSlow(end - start)
    buffer.copy(copy, 0, start, end)
    this.other.expect(copy)
    return true
  }

  end(): void {
    if (!this.hasEnded) this.other.expect(null)
    this.hasEnded = true
  }

  destroy(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.end()
    this.network.sockets.delete(this)
    this.network.world.after(0, () => this.handlers.close(this.state, undefined), this.process)
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
    this.readAfter(0)
  }

  readAfter(millis: number): void {
    if (this.due > 0) this.network.world.after(millis, () => this.read(), this.process)
  }

  /** The machine at the other end has lost its power, and with it all bytes that have not arrived. */
  loseIncoming(): void {
    this.incoming.fill(Buffer.alloc(0))
  }

  private expect(bytes: Buffer | null): void {
    const { world } = this.network
    this.incoming.push(bytes)
    this.lastAt = Math.max(this.lastAt, world.now + this.network.delay())
    world.at(this.lastAt, this.arrive, this.process)
  }

  private readonly arrive = (): void => {
    this.due++
    this.read()
  }

  private read(): void {
    if (this.network.isCut(this.other.process.name, this.process.name)) return
    while (this.due > 0 && !this.isPaused && !this.isClosed) {
      this.due--
      const bytes = this.incoming.shift()
      if (bytes === null) this.destroy()
      else if (bytes.length > 0) this.handlers.data(this.state, bytes)
    }
  }
}

/** A firewall that follows the manual lets no connection to these ports through. */
const firstFreePort = 40_000

export class Network {
  readonly world: World
  readonly sockets = new Set<Socket>()
  /** Machines without power. They do not even refuse connections. */
  readonly silent = new Set<string>()
  private readonly listeners = new Map<string, { process: Process; handlers: TcpHandlers<unknown> }>()
  /** The name of the process that has listened on an address. The workers of a machine share its host. */
  private readonly owners = new Map<string, string>()
  private cuts: ReadonlyArray<readonly [from: string, to: string]> = []
  private freePort = firstFreePort
  private readonly usualDelay: number

  constructor(world: World) {
    this.world = world
    this.usualDelay = world.spread(0.1, 2)
  }

  delay(): number {
    return this.usualDelay * (this.world.chance(0.02) ? 10 : this.world.between(0.5, 1.5))
  }

  isCut(from: string, to: string): boolean {
    return this.cuts.length > 0 && this.cuts.some((cut) => cut[0] === from && cut[1] === to)
  }

  /** Returns the function that heals these cuts. */
  cut(cuts: ReadonlyArray<readonly [from: string, to: string]>): () => void {
    this.cuts = [...this.cuts, ...cuts]
    return () => {
      this.cuts = this.cuts.filter((cut) => !cuts.includes(cut))
      for (const socket of this.sockets) socket.readAfter(this.world.spread(1, 200))
    }
  }

  /** Port 0 asks for a free one. */
  listen(wanted: number, handlers: TcpHandlers<unknown>, address = ""): { port: number; stop: () => void } {
    const process = this.world.current
    const port = address.startsWith("unix:") ? 0 : wanted || this.freePort++
    this.owners.set(`${address}:${port}`, process.name)
    // A check of settings tries the open port of the cluster, and ignores the result.
    if (this.listeners.get(`${process.name}:${port}`)?.process === process) return { port, stop: () => {} }
    this.listeners.set(`${process.name}:${port}`, { process, handlers })
    return { port, stop: () => this.listeners.delete(`${process.name}:${port}`) }
  }

  /** Like `connect` of the platform. */
  connect(
    { host: address, port, timeoutMillis }: { host: string; port: number; timeoutMillis: number },
    handlers: TcpHandlers<unknown>,
    failed: (reason: string, code: string) => void
  ): () => void {
    const { world } = this
    const process = world.current
    const deadline = world.now + timeoutMillis
    const attempt = () => {
      const host = this.owners.get(`${address}:${port}`) ?? address
      if (world.now >= deadline) return failed("no response in time", "ETIMEDOUT")
      const isFiltered = port >= firstFreePort && host !== process.name
      if (isFiltered || this.silent.has(host) || this.isCut(host, process.name) || this.isCut(process.name, host)) {
        next = world.after(1_000, attempt, process)
        return
      }
      const listener = this.listeners.get(`${host}:${port}`)
      if (listener === undefined || listener.process.isDead) return failed("connection refused", "ECONNREFUSED")
      const near = new Socket(this, process, handlers)
      const far = near.other = new Socket(this, listener.process, listener.handlers)
      far.other = near
      world.after(0, () => far.open(), listener.process)
      near.open()
    }
    let next = world.after(this.delay(), attempt, process)
    return () => (next.run = null)
  }

  socketsOf(process: Process): ReadonlyArray<Socket> {
    return [...this.sockets].filter((socket) => socket.process === process)
  }
}
