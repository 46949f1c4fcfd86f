// One of three nodes is killed or frozen, and gossip decides who owns a session. Measures how long the clients of the
// healthy nodes wait, and when a client of the failed node has its stored message.
import { setTimeout as pause } from "node:timers/promises"
import type { RunningBroker } from "../brokers.ts"
import { millisOf } from "../millisOf.ts"
import { ProbeClient } from "../ProbeClient.ts"
import { BenchCluster, type ClusterSetup } from "./BenchCluster.ts"

/** With SQLite the node returns after this time. With PostgreSQL it never returns, and this is `adopt_after`. */
export const awaySeconds = 5

/** All times are in ms. 0 means never. */
export interface Waits {
  dead: number
  puback: number
  delivery: number
  connack: number
  session: number
}

const subscriberAt = async ({ port }: RunningBroker, clientId: string, topic: string): Promise<ProbeClient> => {
  const { client } = await ProbeClient.connect(port, clientId, 1_000)
  await client.subscribe(topic)
  return client
}

export const measureWaits = (signal: "SIGKILL" | "SIGSTOP", store: Pick<ClusterSetup, "storeUrl">): Promise<Waits> =>
  BenchCluster.run(
    { ...store, settings: ['ownership = "gossip"', `adopt_after = "${awaySeconds}s"`] },
    async (nodes, cluster) => {
      const [first, second, failing] = nodes
      const { client: publisher } = await ProbeClient.connect(first.port, "publisher", 0)
      const subscriber = await subscriberAt(second, "subscriber", "live")
      // Each message has to go to the failing node too.
      for (const topic of ["live", "stored"]) (await subscriberAt(failing, topic, topic)).socket.destroy()
      await pause(2_000)
      await publisher.publish("stored")

      process.kill(failing.pid, signal)
      const failedAt = performance.now()
      const returned = pause(awaySeconds * 1_000).then(async () => {
        if (store.storeUrl !== undefined) return
        if (signal === "SIGSTOP") process.kill(failing.pid, "SIGCONT")
        else await cluster.start(2)
      })
      const longest: Waits = { dead: 0, connack: 0, puback: 0, delivery: 0, session: 0 }
      const roam = async (): Promise<void> => {
        const response = await ProbeClient.resume(second.port, "stored", 1_000)
        longest.connack = performance.now() - failedAt
        return response.client.receive()
      }
      void millisOf(roam).then((millis) => (longest.session = millis))
      const seesDeadMember = async () => (await cluster.members()).some(({ status }) => status === "dead")
      for (const deadline = performance.now() + 90_000; longest.session === 0; await pause(10)) {
        if (performance.now() > deadline) throw new Error("the stored message did not arrive")
        const [puback, delivery] = await Promise.all([
          millisOf(() => publisher.publish("live")),
          millisOf(() => subscriber.receive())
        ])
        longest.puback = Math.max(longest.puback, puback)
        longest.delivery = Math.max(longest.delivery, delivery)
        if (longest.dead === 0 && await seesDeadMember()) longest.dead = performance.now() - failedAt
      }
      await returned
      return longest
    }
  )
