// A relay that stands for the network between two programs: a slow link, a long one, or a router that forgets its
// connections. It passes TCP connections on to a port of loopback or to a Unix socket.
import { once } from "node:events"
import * as net from "node:net"
import { Duplex } from "node:stream"

/** A port of loopback, or the path of a Unix socket. */
export type Place = number | string

/** "up" leads from the program that connects to the target. */
export type Direction = "up" | "down"

export interface RelayOptions {
  /** Where the relay listens. The default is a free port. */
  readonly at?: Place
  /**
   * The rate of each connection in each direction. The relay then buffers only a few kB, so a sender's kernel sees the
   * rate as it would on a real link. This needs Linux, and ports at both ends.
   */
  readonly bytesPerSecond?: number
  /** The delay in each direction. A round trip takes twice as long. */
  readonly delayMillis?: number
  /** Sees each chunk that enters the relay. */
  readonly watch?: (chunk: Buffer, direction: Direction) => void
}

interface Libc {
  socket(family: number, type: number, protocol: number): number
  setsockopt(descriptor: number, level: number, name: number, value: Int32Array, length: number): number
  bind(descriptor: number, address: Uint8Array, length: number): number
  connect(descriptor: number, address: Uint8Array, length: number): number
  getsockname(descriptor: number, address: Uint8Array, length: Int32Array): number
  listen(descriptor: number, backlog: number): number
  accept4(descriptor: number, address: null, length: null, flags: number): number
  poll(request: Int32Array, count: number, millis: number): number
  recv(descriptor: number, bytes: Uint8Array, length: number, flags: number): number
  send(descriptor: number, bytes: Uint8Array, length: number, flags: number): number
  shutdown(descriptor: number, how: number): number
  close(descriptor: number): number
}

/** The arguments of each function: an integer, a size or a buffer. */
const signatures: Record<keyof Libc, string> = {
  socket: "iii",
  setsockopt: "iiibi",
  bind: "ibi",
  connect: "ibi",
  getsockname: "ibb",
  listen: "ii",
  accept4: "ibbi",
  poll: "bsi",
  recv: "ibsi",
  send: "ibsi",
  shutdown: "ii",
  close: "i"
}

let opened: Libc | undefined

/** node:net cannot set the size of a socket's buffer, and reads far ahead of its user. */
const libc = (): Libc => {
  const deno = Reflect.get(globalThis, "Deno")
  const declared = Object.entries(signatures).map(([name, letters]) => {
    const args = [...letters].map((letter) => ({ i: "i32", s: "usize", b: deno ? "buffer" : "ptr" })[letter])
    return [name, deno ? { parameters: args, result: "i32" } : { args, returns: "i32" }]
  })
  return (deno ?? process.getBuiltinModule("bun:ffi")).dlopen("libc.so.6", Object.fromEntries(declared)).symbols
}

const c = (): Libc => opened ??= libc()

const segmentBytes = 1400
const pollMillis = 5
const [SOCK_NONBLOCK, SOCK_CLOEXEC, MSG_DONTWAIT_NOSIGNAL, POLLIN, POLLOUT] = [0o4000, 0o2000000, 0x4040, 1, 4]

/** Returns a TCP socket with the segments of Ethernet and small buffers. Accepted sockets inherit these options. */
const narrowDescriptor = (flags: number): number => {
  const descriptor = c().socket(2, 1 | SOCK_CLOEXEC | flags, 0)
  const options = {
    SO_REUSEADDR: [1, 2, 1],
    SO_SNDBUF: [1, 7, 8192],
    SO_RCVBUF: [1, 8, 4096],
    TCP_NODELAY: [6, 1, 1],
    TCP_MAXSEG: [6, 2, segmentBytes]
  } as const
  for (const [level, name, value] of Object.values(options)) {
    c().setsockopt(descriptor, level, name, Int32Array.of(value), 4)
  }
  return descriptor
}

const socketAddress = (port: Place): Buffer =>
  Buffer.from([2, 0, Number(port) >> 8, Number(port) & 255, 127, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0])

/** Also true if the socket has failed, so that the next call reports the failure. */
const isReady = (descriptor: number, event: number): boolean => c().poll(Int32Array.of(descriptor, event), 1, 0) > 0

/** Takes one segment from the kernel when its reader asks for it, and no more. */
class NarrowSocket extends Duplex {
  private readonly descriptor: number

  constructor(descriptor: number) {
    super({ readableHighWaterMark: 0, writableHighWaterMark: 16_384 })
    this.descriptor = descriptor
  }

  static connect(port: Place): NarrowSocket {
    const descriptor = narrowDescriptor(SOCK_NONBLOCK)
    c().connect(descriptor, socketAddress(port), 16)
    return new NarrowSocket(descriptor)
  }

  override _read(): void {
    if (this.destroyed) return
    if (!isReady(this.descriptor, POLLIN)) return void setTimeout(() => this._read(), pollMillis)
    const bytes = Buffer.alloc(segmentBytes)
    const length = c().recv(this.descriptor, bytes, bytes.length, MSG_DONTWAIT_NOSIGNAL)
    if (length < 0) this.destroy(new Error("the connection has failed"))
    else this.push(length === 0 ? null : bytes.subarray(0, length))
  }

  override _write(chunk: Buffer, encoding: BufferEncoding, done: (error?: Error) => void): void {
    if (this.destroyed) return
    const sent = isReady(this.descriptor, POLLOUT)
      ? c().send(this.descriptor, chunk, chunk.length, MSG_DONTWAIT_NOSIGNAL)
      : 0
    if (sent < 0) done(new Error("the connection has failed"))
    else if (sent === chunk.length) done()
    else setTimeout(() => this._write(chunk.subarray(sent), encoding, done), pollMillis)
  }

  override _final(done: () => void): void {
    c().shutdown(this.descriptor, 1)
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    c().close(this.descriptor)
    done(error)
  }
}

interface Entrance {
  readonly port: number
  readonly close: () => void
}

const listenNarrow = (at: Place, accepted: (socket: Duplex) => void): Entrance => {
  const [descriptor, address] = [narrowDescriptor(SOCK_NONBLOCK), socketAddress(at)]
  if (c().bind(descriptor, address, 16) < 0 || c().listen(descriptor, 128) < 0) {
    throw new Error(`the relay cannot listen on port ${at}`)
  }
  c().getsockname(descriptor, address, Int32Array.of(16))
  const timer = setInterval(() => {
    for (let next; (next = c().accept4(descriptor, null, null, SOCK_CLOEXEC)) >= 0;) accepted(new NarrowSocket(next))
  }, pollMillis)
  const close = () => {
    clearInterval(timer)
    c().close(descriptor)
  }
  return { port: address.readUInt16BE(2), close }
}

const endpointOf = (place: Place) => typeof place === "number" ? { host: "127.0.0.1", port: place } : { path: place }

const socketOptions = { allowHalfOpen: true, noDelay: true }

const listenWide = async (at: Place, accepted: (socket: Duplex) => void): Promise<Entrance> => {
  const server = net.createServer(socketOptions, accepted)
  await once(server.listen(endpointOf(at)), "listening")
  const address = server.address()
  return { port: typeof address === "object" ? address?.port ?? 0 : 0, close: () => server.close() }
}

const millisUntil = (time: number): number => Math.max(1, time - performance.now())

interface Relayed {
  readonly sockets: readonly [near: Duplex, far: Duplex]
  readonly lost: Set<Direction>
}

export class Relay {
  /** New connections go to this place. Without one, they are closed at once. */
  target: Place | undefined
  /** What enters the relay from now on arrives this much later, but never before earlier bytes. */
  delayMillis: number
  /** A connection is closed instead of carrying a chunk for which this is true. */
  breaksAt: (chunk: Buffer, direction: Direction) => boolean = () => false
  /** The number of connections so far. */
  connections = 0
  /** The bytes that have left the relay so far. */
  readonly passed: Record<Direction, number> = { up: 0, down: 0 }
  private readonly options: RelayOptions
  private readonly relayed = new Set<Relayed>()
  private entrance: Entrance | undefined
  private listeningPort = 0
  private fault: "refusing" | "stalled" | undefined

  private constructor(target: Place | undefined, options: RelayOptions) {
    this.target = target
    this.delayMillis = options.delayMillis ?? 0
    this.options = options
  }

  static async start(target?: Place, options: RelayOptions = {}): Promise<Relay> {
    const relay = new Relay(target, options)
    const listen = options.bytesPerSecond === undefined ? listenWide : listenNarrow
    relay.entrance = await listen(options.at ?? 0, (near) => relay.accept(near))
    relay.listeningPort = relay.entrance.port
    return relay
  }

  get port(): number {
    return this.listeningPort
  }

  get host(): string {
    return `127.0.0.1:${this.port}`
  }

  /**
   * Cuts the present connections silently, in both directions or in one. Their bytes are lost from now on, and neither
   * end learns that the other one has closed. With a rate, the relay stops reading, so a sender's buffer fills up. New
   * connections work.
   */
  cut(direction?: Direction): void {
    for (const { lost } of this.relayed) {
      for (const one of direction === undefined ? ["up", "down"] as const : [direction]) lost.add(one)
    }
  }

  /** Closes the present connections, which both ends notice. */
  disconnect(): void {
    for (const one of this.relayed) this.end(one)
  }

  /** Closes the present connections, and each new one until `restore`. */
  refuse(): void {
    this.fault = "refusing"
    this.disconnect()
  }

  /** Connections stay open, but their bytes and their ends wait in the relay until `restore`. */
  stall(): void {
    this.fault = "stalled"
  }

  restore(): void {
    this.fault = undefined
  }

  close(): void {
    this.entrance?.close()
    this.entrance = undefined
    this.disconnect()
  }

  private end(relayed: Relayed): void {
    this.relayed.delete(relayed)
    for (const socket of relayed.sockets) socket.destroy()
  }

  private accept(near: Duplex): void {
    this.connections++
    if (this.target === undefined || this.fault === "refusing") return void near.destroy()
    const far = this.options.bytesPerSecond === undefined
      ? net.connect({ ...endpointOf(this.target), ...socketOptions })
      : NarrowSocket.connect(this.target)
    const relayed: Relayed = { sockets: [near, far], lost: new Set() }
    this.relayed.add(relayed)
    this.carry(near, far, "up", relayed)
    this.carry(far, near, "down", relayed)
  }

  private carry(from: Duplex, to: Duplex, direction: Direction, relayed: Relayed): void {
    const { bytesPerSecond = Infinity, watch } = this.options
    const { lost } = relayed
    const underWay: Array<{ readonly dueAt: number; readonly arrive: () => void }> = []
    /** The time at which the link has sent all that it has taken. */
    let freeAt = 0

    const deliver = (): void => {
      if (this.fault === "stalled" && this.relayed.has(relayed)) return void setTimeout(deliver, pollMillis)
      while (underWay[0] !== undefined && underWay[0].dueAt <= performance.now()) underWay.shift()?.arrive()
      if (underWay[0] !== undefined) setTimeout(deliver, millisUntil(underWay[0].dueAt))
    }
    const send = (bytes: number, arrive: () => void): void => {
      // A timer that fires a little late does not lower the rate.
      freeAt = Math.max(freeAt, performance.now() - 4 * pollMillis) + bytes * 1000 / bytesPerSecond
      if (underWay.push({ dueAt: freeAt + this.delayMillis, arrive }) === 1) deliver()
    }
    const readOn = (): void => {
      if (from.destroyed || (lost.has(direction) && bytesPerSecond < Infinity)) return
      if (freeAt > performance.now()) setTimeout(readOn, millisUntil(freeAt))
      else if (to.writableNeedDrain && !lost.has(direction)) setTimeout(readOn, pollMillis)
      else from.resume()
    }

    from.on("data", (chunk: Buffer) => {
      watch?.(chunk, direction)
      if (this.breaksAt(chunk, direction)) return this.end(relayed)
      send(chunk.length, () => {
        if (lost.has(direction) || !to.writable) return
        this.passed[direction] += chunk.length
        to.write(chunk)
      })
      if (bytesPerSecond === Infinity && !to.writableNeedDrain) return
      from.pause()
      readOn()
    })
    from.on("end", () => send(0, () => lost.size === 0 && to.end()))
    from.on("error", () => send(0, () => lost.size === 0 && to.end(() => to.destroy())))
  }
}
