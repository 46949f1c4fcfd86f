// Passes connections from a port of loopback or a Unix socket on to another one. As a program: relay.ts FROM TO.
import { once } from "node:events"
import * as net from "node:net"

const placeOf = (at: number | string) =>
  /^\d+$/.test(`${at}`) ? { host: "127.0.0.1", port: Number(at) } : { path: `${at}` }

export const relay = async (from: number | string, to: number | string): Promise<net.Server> => {
  const server = net.createServer((near) => {
    const far = net.connect(placeOf(to))
    near.on("error", () => far.destroy()).pipe(far).on("error", () => near.destroy()).pipe(near)
  })
  await once(server.listen(placeOf(from)), "listening")
  return server
}

if (import.meta.main) {
  await relay(process.argv[2]!, process.argv[3]!)
  console.log("listening")
}
