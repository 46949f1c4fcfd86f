// The attacks of the overload test. Each one opens many connections to a broker on this machine for a given time.
// If the broker closes a connection, the attack opens another one, from another loopback address.
import { generate } from "mqtt-packet"
import { connect, type Socket } from "node:net"

export const attackNames = ["flood", "half-open", "half-open-tls", "slow-loris"] as const
export type AttackName = (typeof attackNames)[number]

export interface AttackReport {
  readonly opened: number
  /** Connections with a successful CONNACK. */
  readonly accepted: number
  /** Number of refusing CONNACKs for each reason code. */
  readonly refused: Readonly<Record<string, number>>
  /** Connections that the broker closed during the attack. */
  readonly closed: number
  /** The longest time, in milliseconds, that one of these was open. */
  readonly longestMillis: number
}

interface Attack {
  readonly port: number
  /** Number of simultaneous connections. */
  readonly count: number
}

class Attacker {
  opened = 0
  accepted = 0
  closed = 0
  longestMillis = 0
  readonly refused = new Map<string, number>()
  readonly sockets = new Set<Socket>()
  private readonly attack: Attack
  private over = false

  constructor(attack: Attack) {
    this.attack = attack
  }

  /**
   * Opens a connection and passes it to `use`. When the connection closes, `again` decides whether another one replaces
   * it.
   */
  open(use: (socket: Socket, serial: number) => void, again: () => boolean): void {
    if (this.over) return
    const serial = this.opened++
    const startedAt = performance.now()
    const socket = connect({
      port: this.attack.port,
      host: "127.0.0.1",
      localAddress: `127.0.0.${2 + serial % 200}`,
      noDelay: true
    })
    let connected = false
    this.sockets.add(socket)
    socket.on("connect", () => {
      connected = true
      use(socket, serial)
    })
    socket.on("error", () => {})
    socket.on("close", () => {
      this.sockets.delete(socket)
      if (this.over) return
      if (connected) {
        this.closed++
        this.longestMillis = Math.max(this.longestMillis, performance.now() - startedAt)
      }
      if (again()) this.open(use, again)
    })
  }

  end(): AttackReport {
    this.over = true
    for (const socket of this.sockets) socket.destroy()
    return {
      opened: this.opened,
      accepted: this.accepted,
      refused: Object.fromEntries(this.refused),
      closed: this.closed,
      longestMillis: Math.round(this.longestMillis)
    }
  }
}

const connectPacket = (clientId: string): Buffer =>
  generate({ cmd: "connect", protocolId: "MQTT", protocolVersion: 5, clean: true, keepalive: 0, clientId })

/** Sends CONNECTs as fast as possible. Accepted connections stay open, refused ones try again at once. */
const flood = (attacker: Attacker, count: number): void => {
  for (let parallel = 0; parallel < count; parallel++) {
    let next = true
    attacker.open((socket, serial) => {
      next = true
      socket.once("data", (response: Buffer) => {
        // The bytes of a CONNACK: 0x20, length, flags, reason code.
        const reason = response[3] ?? 0
        if (reason === 0) {
          attacker.accepted++
          next = false
          // This connection stays open, and a new one continues the flood.
          flood(attacker, 1)
          return
        }
        const name = `0x${reason.toString(16)}`
        attacker.refused.set(name, (attacker.refused.get(name) ?? 0) + 1)
        socket.destroy()
      })
      socket.write(connectPacket(`flood-${process.pid}-${serial}`))
    }, () => next)
  }
}

/** Opens connections and sends nothing, or only the beginning of a TLS handshake. */
const halfOpen = (attacker: Attacker, count: number, beginning: Buffer | undefined): void => {
  for (let parallel = 0; parallel < count; parallel++) {
    attacker.open((socket) => {
      socket.resume()
      if (beginning !== undefined) socket.write(beginning)
    }, () => true)
  }
}

/** The header of a TLS record that announces a ClientHello of 508 bytes, and the first bytes of it. */
const beginningOfTls = Buffer.from("1603010200010001fc0303", "hex")

/** Sends a CONNECT that never ends, one byte a second. Only the broker can end these connections. */
const slowLoris = (attacker: Attacker, count: number): NodeJS.Timeout => {
  const packet = connectPacket("slow".repeat(2_000))
  const sent = new Map<Socket, number>()
  for (let parallel = 0; parallel < count; parallel++) {
    attacker.open((socket) => {
      sent.set(socket, 0)
      socket.resume()
      socket.on("close", () => sent.delete(socket))
    }, () => true)
  }
  return setInterval(() => {
    for (const [socket, at] of sent) {
      socket.write(packet.subarray(at, at + 1))
      sent.set(socket, at + 1)
    }
  }, 1_000)
}

/**
 * Attacks for the given time, and then until the broker has closed `count` connections. A flood ends after the first
 * refused CONNECT.
 */
export const attack = async (name: AttackName, target: Attack, seconds: number): Promise<AttackReport> => {
  const attacker = new Attacker(target)
  let dribble: NodeJS.Timeout | undefined
  switch (name) {
    case "flood":
      flood(attacker, target.count)
      break
    case "half-open":
      halfOpen(attacker, target.count, undefined)
      break
    case "half-open-tls":
      halfOpen(attacker, target.count, beginningOfTls)
      break
    case "slow-loris":
      dribble = slowLoris(attacker, target.count)
      break
    default:
      name satisfies never
  }
  await new Promise((resolve) => setTimeout(resolve, seconds * 1000))
  const fended = () => name === "flood" ? attacker.refused.size > 0 : attacker.closed >= target.count
  while (!fended()) await new Promise((resolve) => setTimeout(resolve, 100))
  clearInterval(dribble)
  return attacker.end()
}
