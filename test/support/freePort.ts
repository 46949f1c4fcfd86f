// Ports for programs that cannot say which port the system chose for them. The system gives ports above `highest` to
// outgoing connections and to servers that ask for any port, so it never takes one of these. Until the tests end, a UDP
// socket on the same number keeps the port for this process. Nobody else uses UDP there, and tests in other processes
// see it. A broker can therefore stop and start again on its port.
import { createSocket, type Socket } from "node:dgram"
import { createServer } from "node:net"

const lowest = 10_000
const highest = 32_000

/** Returns null if another process of tests has the port. */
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

const isUnused = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const tried = createServer()
    tried.once("error", () => resolve(false))
    tried.listen(port, "127.0.0.1", () => tried.close(() => resolve(true)))
  })

/** The first of `count` free ports that follow each other. */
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
