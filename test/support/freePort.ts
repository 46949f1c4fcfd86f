// Finds free ports for programs that cannot report a port chosen by the system. The system itself only chooses ports
// above `highest`, so it never takes one of these. A UDP socket with the same number reserves each port until the tests
// end, and other test processes respect that. So a broker can stop and start again on its port.
import { createSocket, type Socket } from "node:dgram"
import { connect, createServer } from "node:net"

const lowest = 10_000
const highest = 32_000

/** Returns null if another test process has reserved the port. */
const reserve = (port: number): Promise<Socket | null> =>
  new Promise((resolve) => {
    const socket = createSocket("udp4")
    socket.once("error", () => {
      socket.close()
      resolve(null)
    })
    socket.bind({ port, address: "127.0.0.1", exclusive: true }, () => {
      socket.unref()
      resolve(socket)
    })
  })

const canListen = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const tried = createServer()
    tried.once("error", () => resolve(false))
    tried.listen(port, "127.0.0.1", () => tried.close(() => resolve(true)))
  })

const isRefused = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1")
    socket.once("error", (error: NodeJS.ErrnoException) => resolve(error.code === "ECONNREFUSED"))
    socket.once("connect", () => {
      socket.destroy()
      resolve(false)
    })
  })

/**
 * If another thread starts a program, the child has a copy of each socket until its `exec`. So the socket of
 * `canListen` may still listen after it was closed.
 */
const isUnused = async (port: number): Promise<boolean> => await canListen(port) && await isRefused(port)

/** Returns the error code of `attempt`. Repeats it if such a copy has taken the connection, and reset it at the `exec`. */
export const connectErrorOf = async (attempt: () => Promise<{ readonly code?: string }>) => {
  for (;;) {
    const { code } = await attempt()
    if (code !== "ECONNRESET") return code
  }
}

/** Returns the first of `count` consecutive free ports. */
export const freePort = async (count = 1): Promise<number> => {
  for (;;) {
    const first = lowest + Math.floor(Math.random() * (highest - lowest - count))
    const reserved: Array<Socket> = []
    for (let port = first; port < first + count; port++) {
      const socket = await reserve(port)
      if (socket === null) break
      reserved.push(socket)
      if (!await isUnused(port)) break
      if (port === first + count - 1) return first
    }
    for (const socket of reserved) socket.close()
  }
}
