// The floor of `make bench`: the least that a server on Bun has to do for the load generator. It speaks MQTT 3.1.1 and 5,
// checks nothing, keeps no state of deliveries and has no limits. It shows what the runtime and the kernel cost.
//   bun floor.ts PORT [WORKERS FOLDER] [--log | --rule | --keep]
// With --log and --rule, a single process stores each QoS 1 message in FOLDER before its PUBACK (FloorStore.ts).
// With --keep, it syncs at once what a broker with persistent sessions must: a retained message, a message without a
// connected subscriber, and each step of QoS 2.
// Workers share the port, and forward SUBSCRIBE and PUBLISH over Unix sockets in FOLDER. A PUBACK waits for no other
// worker. They serve only pairs: each filter has one subscriber, which stays.
import type { Socket, SocketHandler } from "bun"
import { fork } from "node:child_process"
import { once } from "node:events"
import { PacketType } from "../../src/mqtt/Packet.ts"
import { matches, parseSharedFilter } from "../../src/mqtt/Topic.ts"
import { tuneListener } from "../../src/base/platform/tuneListener.ts"
import { FloorStore } from "./FloorStore.ts"

interface Client {
  /** True for another worker. */
  readonly isLink: boolean
  readonly address: string
  id: string
  isVersion5: boolean
  readonly filters: Array<string>
  /** The start of an incomplete packet. */
  begun: Buffer | undefined
  /** The bytes for the next write. */
  out: Buffer
  outBytes: number
}
type Connection = Socket<Client>

const [port = "", workers = "1", folder = "", own] = process.argv.slice(2).filter((word) => !word.startsWith("--"))
const hasRule = process.argv.includes("--rule")
const store = hasRule || process.argv.includes("--log") ? new FloorStore(folder, { hasRule, isPaced: true }) : undefined
const kept = process.argv.includes("--keep") ? new FloorStore(folder, { hasRule, isPaced: false }) : undefined

const noBytes = Buffer.alloc(0)
const clients = new Map<string, Connection>()
const subscribers = new Map<string, Array<Connection>>()
const wildFilters = new Set<string>()
const filtersOfTopic = new Map<string, ReadonlyArray<string>>()
const retained = new Map<string, Buffer>()
const links: Array<Connection> = []
let unflushed: Array<Connection> = []
let turn = 0

const flush = (): void => {
  const sockets = unflushed
  unflushed = []
  for (const socket of sockets) {
    const { out, outBytes } = socket.data
    const taken = socket.write(out, 0, outBytes)
    socket.data.outBytes = taken < 0 ? 0 : outBytes - taken
    if (socket.data.outBytes > 0) out.copyWithin(0, taken, outBytes)
  }
}

const queue = (socket: Connection): void => void (unflushed.push(socket) === 1 && setImmediate(flush))

const send = (socket: Connection, bytes: Buffer, start: number, end: number): void => {
  const client = socket.data
  const size = client.outBytes + end - start
  if (size > client.out.length) client.out = Buffer.concat([client.out], size * 2)
  if (client.outBytes === 0) queue(socket)
  client.outBytes += bytes.copy(client.out, client.outBytes, start, end)
}

const ack = Buffer.from([0, 2, 0, 0])

const acknowledge = (socket: Connection, header: number, identifier: number): void => {
  ack[0] = header
  ack.writeUInt16BE(identifier, 2)
  send(socket, ack, 0, 4)
}

const subscribe = (socket: Connection, bytes: Buffer, start: number, body: number, end: number): void => {
  const suback = [bytes[body] ?? 0, bytes[body + 1] ?? 0]
  if (socket.data.isVersion5) suback.push(0)
  for (let at = body + suback.length; at < end; at++) {
    const filter = bytes.toString("latin1", at + 2, at += 2 + bytes.readUInt16BE(at))
    if (subscribers.get(filter)?.push(socket) === undefined) subscribers.set(filter, [socket])
    if (filter.includes("+") || filter.includes("#")) wildFilters.add(filter)
    socket.data.filters.push(filter)
    suback.push(bytes[at] ?? 0)
  }
  const { length } = suback
  if (filtersOfTopic.size > 0) filtersOfTopic.clear()
  if (socket.data.isLink) return
  for (const link of links) send(link, bytes, start, end)
  socket.write(Buffer.from([0x90, ...length < 128 ? [length] : [length | 128, length >> 7], ...suback]))
}

/** Returns false if the topic has no subscriber. */
const forward = (topic: string, bytes: Buffer, start: number, end: number): boolean => {
  let filters = filtersOfTopic.get(topic)
  if (filters === undefined) {
    const wild = [...wildFilters].filter((filter) => matches(parseSharedFilter(filter)?.filter ?? filter, topic))
    filtersOfTopic.set(topic, filters = subscribers.has(topic) ? [topic, ...wild] : wild)
  }
  for (const filter of filters) {
    const sockets = subscribers.get(filter) ?? []
    const member = filter.startsWith("$share/") ? sockets[turn++ % sockets.length] : undefined
    if (member !== undefined) send(member, bytes, start, end)
    else for (const one of sockets) send(one, bytes, start, end)
  }
  return filters.length > 0
}

const publish = (socket: Connection, bytes: Buffer, start: number, body: number, end: number): void => {
  const topicEnd = body + 2 + bytes.readUInt16BE(body)
  const topic = bytes.toString("latin1", body + 2, topicEnd)
  const header = bytes[start] ?? 0
  const qos = (header >> 1) & 3
  const identifier = qos === 0 ? 0 : bytes.readUInt16BE(topicEnd)
  if (kept !== undefined && qos === 2) {
    return kept.add(topic, bytes, [start, topicEnd, end], () => {
      forward(topic, bytes, start, end)
      acknowledge(socket, 0x50, identifier)
    })
  }
  const isRetained = (header & 1) === 1
  if (isRetained) retained.set(topic, bytes.subarray(start, end))
  const log = forward(topic, bytes, start, end) && !isRetained ? store : store ?? kept
  if (qos === 1 && log !== undefined) {
    log.add(topic, bytes, [start, topicEnd, end], () => acknowledge(socket, 0x40, identifier))
  } else if (qos > 0 && !socket.data.isLink) acknowledge(socket, qos === 1 ? 0x40 : 0x50, identifier)
}

/** Responds to PUBREC and PUBREL. */
const nextStep = (socket: Connection, header: number, bytes: Buffer, body: number): void => {
  const identifier = bytes.readUInt16BE(body)
  if (kept === undefined) acknowledge(socket, header, identifier)
  else kept.add("", bytes, [body, body, body + 2], () => acknowledge(socket, header, identifier))
}

const connect = (socket: Connection, bytes: Buffer, body: number): void => {
  const isVersion5 = socket.data.isVersion5 = bytes[body + 6] === 5
  const at = body + 10 + (isVersion5 ? 1 + (bytes[body + 10] ?? 0) : 0)
  clients.set(socket.data.id = bytes.toString("latin1", at + 2, at + 2 + bytes.readUInt16BE(at)), socket)
  socket.write(isVersion5 ? connack5 : connack)
}

const connack = Buffer.from([0x20, 2, 0, 0])
const connack5 = Buffer.from([0x20, 3, 0, 0, 0])
const pingresp = Buffer.from([0xd0, 0])

const handle = (socket: Connection, bytes: Buffer, start: number, body: number, end: number): unknown => {
  switch ((bytes[start] ?? 0) >> 4) {
    case PacketType.Connect:
      return connect(socket, bytes, body)
    case PacketType.Publish:
      return publish(socket, bytes, start, body, end)
    case PacketType.Pubrec:
      return nextStep(socket, 0x62, bytes, body)
    case PacketType.Pubrel:
      return nextStep(socket, 0x70, bytes, body)
    case PacketType.Subscribe:
      return subscribe(socket, bytes, start, body, end)
    case PacketType.Unsubscribe:
      return acknowledge(socket, 0xb0, bytes.readUInt16BE(body))
    case PacketType.Pingreq:
      return send(socket, pingresp, 0, 2)
    case PacketType.Disconnect:
      return socket.end()
    default:
      return undefined
  }
}

const receive = (socket: Connection, chunk: Buffer): void => {
  const bytes = socket.data.begun === undefined ? chunk : Buffer.concat([socket.data.begun, chunk])
  let start = 0
  while (start + 1 < bytes.length) {
    let body = start + 1
    let size = 0
    for (let shift = 0, byte = 128; byte >= 128; shift += 7) size |= ((byte = bytes[body++] ?? 127) & 127) << shift
    if (body + size > bytes.length) break
    handle(socket, bytes, start, body, body + size)
    start = body + size
  }
  socket.data.begun = start === bytes.length ? undefined : bytes.subarray(start)
}

const leave = (socket: Connection): void => {
  clients.delete(socket.data.id)
  for (const filter of socket.data.filters) {
    const sockets = subscribers.get(filter) ?? []
    if (sockets.length > 1) sockets.splice(sockets.indexOf(socket), 1)
    else if (subscribers.delete(filter)) wildFilters.delete(filter)
  }
}

const handlers = (isLink: boolean): SocketHandler<Client> => ({
  open: (socket) => {
    const address = `${socket.remoteAddress}:${socket.remotePort}`
    socket.data = {
      isLink,
      address,
      id: "",
      isVersion5: false,
      filters: [],
      begun: undefined,
      out: noBytes,
      outBytes: 0
    }
    if (isLink) links.push(socket)
  },
  data: receive,
  drain: (socket) => void (socket.data.outBytes > 0 && queue(socket)),
  close: leave
})

const listen = (): void => {
  const options = { hostname: "127.0.0.1", port: Number(port), reusePort: own !== undefined, socket: handlers(false) }
  tuneListener(Bun.listen(options), { backlog: 65_535 })
}

if (workers === "1") listen()
else if (own === undefined) {
  const children = []
  for (let index = 0; index < Number(workers); index++) {
    const child = fork(import.meta.filename, [port, workers, folder, `${index}`])
    await once(child, "message")
    children.push(child)
  }
  for (const child of children) child.send("listen")
} else {
  process.on("message", listen).on("disconnect", () => process.exit())
  Bun.listen({ unix: `${folder}/${own}`, socket: handlers(true) })
  for (let other = 0; other < Number(own); other++) {
    await Bun.connect({ unix: `${folder}/${other}`, socket: handlers(true) })
  }
  process.send?.("linked")
}
