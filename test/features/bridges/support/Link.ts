// The network between two brokers: a port on loopback that stays the same while the broker behind it ends and starts on
// another port. The link can be cut, stalled and made slow. Invariant: each direction of a connection keeps the order of
// its bytes, also while the delay changes.
import { connect, createServer, type Server, type Socket } from "node:net"

interface Event {
  readonly due: number
  readonly happen: () => void
}

/** What one side of a connection has sent, and the other side has not got yet. */
class OneWay {
  private readonly link: Link
  private readonly events: Array<Event> = []
  private timer: ReturnType<typeof setTimeout> | undefined

  constructor(link: Link) {
    this.link = link
  }

  add(happen: () => void): void {
    this.events.push({ due: performance.now() + this.link.delayMillis, happen })
    this.resume()
  }

  resume(): void {
    clearTimeout(this.timer)
    while (!this.link.isStalled) {
      const [next] = this.events
      if (next === undefined) return
      const wait = next.due - performance.now()
      if (wait > 0) {
        this.timer = setTimeout(() => this.resume(), wait)
        return
      }
      this.events.shift()
      next.happen()
    }
  }
}

interface Pair {
  readonly near: Socket
  readonly far: Socket
  readonly ways: ReadonlyArray<OneWay>
}

const withoutErrors = (socket: Socket): Socket => socket.on("error", () => {})

export class Link {
  /** The port of the broker behind the link. While it is undefined, or the link is cut, connections are closed at once. */
  target: number | undefined
  /** What is sent from now on arrives so much later. */
  delayMillis = 0
  /** A connection breaks instead of carrying this chunk from the bridge to its remote broker. */
  breaksAt: (chunk: Buffer) => boolean = () => false
  /** The same for a chunk from the remote broker to the bridge. */
  breaksAtResponse: (chunk: Buffer) => boolean = () => false
  isStalled = false
  private isCut = false
  private readonly server: Server
  private readonly pairs = new Set<Pair>()

  private constructor(server: Server) {
    this.server = server
    server.on("connection", (near: Socket) => this.join(withoutErrors(near)))
  }

  static open(target?: number): Promise<Link> {
    const server = createServer({ allowHalfOpen: true, noDelay: true })
    return new Promise((resolve, reject) => {
      server.once("error", reject)
      server.listen(0, "127.0.0.1", () => {
        const link = new Link(server)
        link.target = target
        resolve(link)
      })
    })
  }

  get port(): number {
    const address = this.server.address()
    return address !== null && typeof address === "object" ? address.port : 0
  }

  /** Ends all connections. New ones end at once, until `restore`. */
  cut(): void {
    this.isCut = true
    for (const pair of this.pairs) this.end(pair)
  }

  /** Connections stay open, and nothing arrives any more: neither bytes nor ends, until `restore`. */
  stall(): void {
    this.isStalled = true
  }

  restore(): void {
    this.isCut = false
    this.isStalled = false
    for (const { ways } of this.pairs) for (const way of ways) way.resume()
  }

  close(): Promise<void> {
    this.cut()
    return new Promise((resolve) => this.server.close(() => resolve()))
  }

  private end(pair: Pair): void {
    this.pairs.delete(pair)
    pair.near.destroy()
    pair.far.destroy()
  }

  private join(near: Socket): void {
    if (this.isCut || this.target === undefined) return void near.destroy()
    const far = withoutErrors(connect({ host: "127.0.0.1", port: this.target, noDelay: true, allowHalfOpen: true }))
    const [out, back] = [new OneWay(this), new OneWay(this)]
    const pair: Pair = { near, far, ways: [out, back] }
    this.pairs.add(pair)
    near.on("data", (chunk: Buffer) => {
      if (this.breaksAt(chunk)) this.end(pair)
    })
    far.on("data", (chunk: Buffer) => {
      if (this.breaksAtResponse(chunk)) this.end(pair)
    })
    this.carry(pair, out, near, far)
    this.carry(pair, back, far, near)
  }

  private carry(pair: Pair, way: OneWay, from: Socket, to: Socket): void {
    from.on("data", (chunk: Buffer) => {
      way.add(() => {
        if (to.destroyed || to.write(chunk) || from.isPaused()) return
        from.pause()
        to.once("drain", () => from.resume())
      })
    })
    from.on("end", () => way.add(() => to.end()))
    from.on("close", () =>
      way.add(() => {
        to.destroySoon()
        this.pairs.delete(pair)
      }))
  }
}
