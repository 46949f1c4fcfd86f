// Lets a built-in client without credentials log in to the broker of its own machine. It asks on the admin socket
// whether that broker has the port, and then speaks MQTT on that socket (server/ownerConnection.ts). So the right to
// open the socket is the proof, and nothing about it is ever sent to a port.
import { once } from "node:events"
import type { Socket } from "node:net"
import { resolve } from "node:path"
import { isLoopback } from "../../base/platform/addresses.ts"
import { hostPort, unixPath } from "../../base/platform/hostPort.ts"
import { isWindows } from "../../base/platform/windows/isWindows.ts"
import { errorCode } from "../../base/std/errors.ts"
import { type BrokerAccess, socketTo } from "./BrokerAccess.ts"
import { BrokerFailed } from "./BrokerFailed.ts"

/** The HTTP statuses of the broker. */
export const OwnerStatus = { Connected: 101, UsePort: 204, NoSuchListener: 404 } as const

/** Yields the paths at which the admin socket may be. A later one is only needed if the earlier ones fail. */
export type AdminSockets = () => AsyncIterable<string> | Iterable<string>

const responseMillis = 30_000
const maxHeadLength = 16 * 1024

/** Adds the login of the owner if the client has no credentials, and the broker may be on this machine. */
export const withOwnerLogin = (broker: BrokerAccess, sockets: AdminSockets): BrokerAccess =>
  isLoopback(broker.host) && (broker.username ?? broker.password ?? broker.tls?.certificate) === undefined
    ? { ...broker, owner: new OwnerLogin(broker, sockets) }
    : broker

class OwnerLogin {
  advice: string | undefined
  private readonly broker: BrokerAccess
  private readonly sockets: AdminSockets
  /** The admin socket through which the client has got in. */
  private used: string | undefined

  constructor(broker: BrokerAccess, sockets: AdminSockets) {
    this.broker = broker
    this.sockets = sockets
  }

  get isUsed(): boolean {
    return this.used !== undefined
  }

  async open(): Promise<Socket | undefined> {
    const { broker, used } = this
    let denied: string | undefined
    this.advice = undefined
    for await (const file of used === undefined ? this.sockets() : [used]) {
      const response = await ask(file, broker).catch(errorCode)
      if (typeof response === "string") {
        // A broker that restarts opens its ports before its admin socket, and would refuse the client there.
        if (used !== undefined) {
          const failure = { _tag: "Unreachable", code: response } as const
          throw new BrokerFailed(`the broker does not respond on ${file}`, failure, hostPort(broker.host, broker.port))
        }
        if (response === "EACCES" || response === "EPERM") denied = file
        continue
      }
      const { socket, status } = response
      if (status === OwnerStatus.Connected && (await passesHandshake(broker)) && !socket.destroyed) {
        this.used = file
        return socket
      }
      socket.destroy()
      if (status === OwnerStatus.Connected || status === OwnerStatus.UsePort) return undefined
    }
    this.advice = denied === undefined
      ? "If the broker is on this machine, you can instead name its data directory with --data"
      : `Or run the command with sudo, or as the broker's user: this user may not open ${denied}`
    return undefined
  }
}

const connectTo = async (file: string): Promise<Socket> => {
  if (isWindows) return (await import("../../base/platform/windows/pipeFile.ts")).connectToPipe(file)
  const socket = socketTo({ host: `unix:${file}`, port: 0, tls: undefined })
  await once(socket, "connect")
  return socket
}

/** The broker sends nothing after the head of its response, until it has a CONNECT. */
const ask = async (file: string, { host, port, tls }: BrokerAccess) => {
  const unix = unixPath(host)
  const query = new URLSearchParams({
    type: tls === undefined ? "tcp" : "tls",
    host: unix === undefined ? host.toLowerCase() : `unix:${resolve(unix)}`,
    port: String(port)
  })
  const socket = await connectTo(file)
  const { promise, reject, resolve: finish } = Promise.withResolvers<number>()
  const timer = setTimeout(() => reject(new Error("no response")), responseMillis)
  let head = ""
  const onData = (chunk: Buffer): void => {
    head += chunk.toString("latin1")
    if (head.includes("\r\n\r\n") || head.length > maxHeadLength) finish(Number(/^HTTP\/1\.1 (\d+)/.exec(head)?.[1]))
  }
  socket.on("data", onData).on("error", reject).once("close", () => reject(new Error("closed")))
  socket.write(`GET /mqtt?${query} HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: mqtt\r\n\r\n`)
  try {
    return { socket, status: await promise }
  } catch (error) {
    socket.destroy()
    throw error
  } finally {
    clearTimeout(timer)
    socket.off("data", onData)
  }
}

/** A client with TLS options still checks the certificate. If that fails, its attempt on the port reports why. */
const passesHandshake = async (broker: BrokerAccess): Promise<boolean> => {
  if (broker.tls === undefined) return true
  const socket = socketTo(broker)
  const passes = await once(socket, "secureConnect", { signal: AbortSignal.timeout(responseMillis) })
    .then(() => true, () => false)
  socket.on("error", () => {}).destroy()
  return passes
}
