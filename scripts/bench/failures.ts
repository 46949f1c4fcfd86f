// `make bench WHAT=failures`: one of three nodes is killed or frozen. Measures how long the clients of the healthy
// nodes wait, and when a client of the failed node has its stored message. Writes the table of docs/failures.md.
// Environment: POSTGRES=postgres://user@host/database adds rows for PostgreSQL; the run leaves its schemas there.
import * as fs from "node:fs"
import * as http from "node:http"
import { text } from "node:stream/consumers"
import * as os from "node:os"
import { setTimeout as pause } from "node:timers/promises"
import { withSchema } from "../../src/config/storeUrl.ts"
import { freePort, type RunningBroker, scratchFolder, startEmqttd } from "./brokers.ts"
import { millisOf } from "./millisOf.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { writeSection } from "./writtenSection.ts"

/** With SQLite the node returns after this time. With PostgreSQL it never returns, and this is `adopt_after`. */
const awaySeconds = 5

const subscriberAt = async ({ port }: RunningBroker, clientId: string, topic: string): Promise<ProbeClient> => {
  const { client } = await ProbeClient.connect(port, clientId, 1_000)
  client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic, qos: 1 }] })
  await client.next("suback")
  return client
}

const publish = (client: ProbeClient, topic: string) => {
  client.send({ cmd: "publish", topic, payload: "x", qos: 1, messageId: 1, dup: false, retain: false })
  return client.next("puback")
}

const receive = async (client: ProbeClient): Promise<void> =>
  client.send({ cmd: "puback", messageId: (await client.next("publish")).messageId ?? 0 })

/** The run fails if a client of a healthy node waits longer, in ms. */
const goalMillis = 500

const seesDeadMember = async (data: string): Promise<boolean> => {
  const answer = await new Promise<http.IncomingMessage>((resolve, reject) =>
    http.get({ socketPath: `${data}/emqttd.sock`, path: "/api/v1/cluster/", agent: false }, resolve).on("error", reject)
  )
  const { members } = JSON.parse(await text(answer)) as { members: ReadonlyArray<{ status: string }> }
  return members.some(({ status }) => status === "dead")
}

const measure = async (signal: "SIGKILL" | "SIGSTOP", postgres: string | undefined): Promise<string> => {
  const folder = scratchFolder()
  const addresses = [await freePort(), await freePort(), await freePort()].map((port) => `127.0.0.1:${port}`)
  const nodes: Array<RunningBroker> = []
  const start = async (index: number) => {
    const store = postgres === undefined
      ? []
      : ["[store]", 'engine = "postgres"', `url = "${withSchema(postgres, `bench_${Date.now()}`)}"`]
    const cluster = [`listen = "${addresses[index]}"`, `peers = ${JSON.stringify(addresses)}`]
    const more = [...store, "[cluster]", ...cluster, `adopt_after = "${awaySeconds}s"`]
    const node = await startEmqttd({ data: `${folder}/${index}`, more })
    nodes.push(node)
    return node
  }
  try {
    const [first, second, failing] = [await start(0), await start(1), await start(2)]
    const { client: publisher } = await ProbeClient.connect(first.port, "publisher", 0)
    const subscriber = await subscriberAt(second, "subscriber", "live")
    // Each message has to go to the failing node too.
    for (const topic of ["live", "stored"]) (await subscriberAt(failing, topic, topic)).socket.destroy()
    // The first request loads the code of the API.
    await seesDeadMember(`${folder}/0`)
    await pause(2_000)
    await publish(publisher, "stored")

    process.kill(failing.pid, signal)
    const failedAt = performance.now()
    const returned = pause(awaySeconds * 1_000).then(async () => {
      if (postgres !== undefined) return
      if (signal === "SIGSTOP") process.kill(failing.pid, "SIGCONT")
      else await start(2)
    })
    const longest = { dead: 0, connack: 0, puback: 0, delivery: 0, session: 0 }
    const roaming = ProbeClient.connect(second.port, "stored", 1_000).then(({ client, millis }) => {
      longest.connack = millis
      return receive(client)
    })
    void millisOf(() => roaming).then((millis) => (longest.session = millis))
    for (const deadline = performance.now() + 90_000; longest.session === 0; await pause(10)) {
      if (performance.now() > deadline) throw new Error("the stored message did not arrive")
      const [puback, delivery] = await Promise.all([
        millisOf(() => publish(publisher, "live")),
        millisOf(() => receive(subscriber))
      ])
      longest.puback = Math.max(longest.puback, puback)
      longest.delivery = Math.max(longest.delivery, delivery)
      if (longest.dead === 0 && await seesDeadMember(`${folder}/0`)) longest.dead = performance.now() - failedAt
    }
    await returned
    // A frozen process would not react to SIGTERM.
    if (signal === "SIGSTOP") process.kill(failing.pid, "SIGKILL")
    if (Math.max(longest.puback, longest.delivery) > goalMillis) process.exitCode = 1
    const times = [longest.dead, longest.puback, longest.delivery, longest.connack, longest.session]
    const cells = [postgres === undefined ? "SQLite" : "PostgreSQL", signal === "SIGKILL" ? "killed" : "frozen"]
    return `| ${
      [...cells, ...times.map((millis) => millis === 0 ? "never" : `${(millis / 1000).toFixed(2)} s`)].join(" | ")
    } |`
  } finally {
    await Promise.all(nodes.map((node) => node.stop()))
    fs.rmSync(folder, { recursive: true, force: true })
  }
}

const postgres = process.env["POSTGRES"]
const lines = [
  `${
    os.cpus()[0]?.model
  }, ${os.cpus().length} cores; \`POSTGRES=… make bench WHAT=failures\`. One of three nodes on loopback fails, and one of its clients connects to another node at once.`,
  `With SQLite the node returns after ${awaySeconds} s. With PostgreSQL it never returns, and \`adopt_after\` is ${awaySeconds} s.`,
  "",
  "| store | the node is | counts as dead | healthy nodes: longest PUBACK | longest delivery | its client: CONNACK | stored messages |",
  "|---|---|---:|---:|---:|---:|---:|"
]
for (const url of postgres === undefined ? [undefined] : [undefined, postgres]) {
  for (const signal of ["SIGKILL", "SIGSTOP"] as const) lines.push(await measure(signal, url))
}
console.log(lines.join("\n"))
if (postgres !== undefined) writeSection("failures.md", "bench WHAT=failures", lines.join("\n"))
