// A node with many sessions is killed or frozen, and the database decides who owns a session. Measures when its clients
// have their sessions and their messages on the other nodes.
import { setTimeout as pause } from "node:timers/promises"
import { ProbeClient } from "../ProbeClient.ts"
import { BenchCluster } from "./BenchCluster.ts"
import { inParallel } from "./inParallel.ts"

/** These clients connect at once after the failure. The others follow when they are served. */
export const earlyClients = 100
const expirySeconds = 1_000
const width = 500
const patienceMillis = 120_000

/** The times are in ms after the failure. */
export interface Adoption {
  /** The slowest of the early clients. */
  readonly early: number
  readonly all: number
}

export const measureAdoption = (signal: "SIGKILL" | "SIGSTOP", url: string, sessions: number): Promise<Adoption> =>
  BenchCluster.run({ storeUrl: () => url, settings: [] }, async (nodes, cluster) => {
    const [first, second, failing] = nodes
    const ids = Array.from({ length: sessions }, (_, id) => id)
    await inParallel(ids, width, async (id) => {
      const { client } = await ProbeClient.connect(failing.port, `device-${id}`, expirySeconds)
      await client.subscribe(`commands/${id}`)
      client.socket.destroy()
    })
    await cluster.knowsRoutes(sessions)
    const publishers: Array<ProbeClient> = []
    for (let index = 0; index < earlyClients; index++) {
      publishers.push((await ProbeClient.connect(first.port, `publisher-${index}`, 0)).client)
    }
    const command = (some: ReadonlyArray<number>) => {
      const left = some.values()
      return Promise.all(publishers.map(async (publisher) => {
        for (const id of left) await publisher.publish(`commands/${id}`)
      }))
    }
    await command(ids)

    process.kill(failing.pid, signal)
    const failedAt = performance.now()
    const resume = async (id: number, messages: number): Promise<void> => {
      const { port } = id % 2 === 0 ? first : second
      const response = await ProbeClient.resume(port, `device-${id}`, expirySeconds)
      if (!response.present) throw new Error(`device-${id} has got a new session`)
      for (let left = messages; left > 0; left--) await response.client.receive()
      response.client.socket.destroy()
    }
    const timeOf = (work: Promise<unknown>): Promise<number> =>
      Promise.race([
        work.then(() => performance.now() - failedAt),
        pause(patienceMillis, undefined, { ref: false }).then(() => Promise.reject(new Error("a client is not served")))
      ])
    const isEarly = (id: number) => id % Math.ceil(sessions / earlyClients) === 0
    const early = ids.filter(isEarly)
    return {
      // One message of each early client is in the store of the failed node, and one waits on another node.
      early: await timeOf(Promise.all([command(early), ...early.map((id) => resume(id, 2))])),
      all: await timeOf(inParallel(ids.filter((id) => !isEarly(id)), width, (id) => resume(id, 1)))
    }
  })
