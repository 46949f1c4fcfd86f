// `make bench WHAT=lost-node`: kills one of three nodes with many offline sessions, and measures how long they take to be
// back after `ctl cluster remove`. It writes its section of docs/reference/benchmarks.md, unless CLIENTS is set.
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { freePort } from "../freePort.ts"
import { builtExecutable, type RunningBroker, scratchFolder, startEmqttd } from "./brokers.ts"
import { origin } from "./origin.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { writeSection } from "./writtenSection.ts"

const clients = Number(process.env["CLIENTS"] ?? 10_000)
const [messages, atOnce] = [10, 50]
const [folder, command] = [scratchFolder(), builtExecutable()]
const addresses = [await freePort(), await freePort(), await freePort()].map((port) => `127.0.0.1:${port}`)

const ctl = (...args: ReadonlyArray<string>): string => {
  const all = [...command.slice(1), "ctl", "cluster", ...args, "--json", "--data", path.join(folder, "0")]
  const { status, stderr, stdout } = spawnSync(command[0] ?? "", all, { encoding: "utf8" })
  if (status !== 0) throw new Error(stderr)
  return stdout
}

type Member = { readonly status: string; readonly replica?: { readonly state: string } }

const untilMembers = async (holds: (members: ReadonlyArray<Member>) => boolean): Promise<void> => {
  while (!holds((JSON.parse(ctl("status")) as { members: Array<Member> }).members)) await pause(200)
}

const forEachClient = async (visit: (clientId: string, at: number) => Promise<void>): Promise<void> => {
  let next = 0
  await Promise.all(Array.from({ length: atOnce }, async () => {
    for (let at = next++; at < clients; at = next++) await visit(`meter-${at}`, at)
  }))
}

const nodes: Array<RunningBroker> = []
try {
  for (const [at, address] of addresses.entries()) {
    const cluster = ["[cluster]", `listen = "${address}"`, `peers = ${JSON.stringify(addresses)}`]
    const more = ["[http]", "enabled = false", "[listeners.ws]", "enabled = false", ...cluster]
    nodes.push(await startEmqttd({ command, data: path.join(folder, `${at}`), more }))
  }
  const portOf = (at: number) => nodes[at]?.port ?? 0
  await forEachClient(async (clientId) => {
    const { client } = await ProbeClient.connect(portOf(2), clientId, 3_600)
    await client.subscribe(`orders/${clientId}`)
    client.socket.destroy()
  })
  await forEachClient(async (clientId) => {
    const { client } = await ProbeClient.connect(portOf(0), `to-${clientId}`, 0)
    for (let sent = 0; sent < messages; sent++) await client.publish(`orders/${clientId}`)
    client.socket.destroy()
  })
  await untilMembers((all) => all.every(({ replica }) => replica?.state === "current"))
  await nodes.pop()?.stop("SIGKILL")
  await untilMembers((all) => all.some(({ status }) => status === "dead"))

  const began = performance.now()
  const seconds = () => `${((performance.now() - began) / 1000).toFixed(1)} s`
  ctl("remove", `emqttd@${addresses[2]}`)
  const removed = seconds()
  await forEachClient(async (clientId, at) => {
    const { client, present } = await ProbeClient.connect(portOf(at % 2), clientId, 3_600)
    if (!present) throw new Error(`${clientId} has lost its session`)
    for (let got = 0; got < messages; got++) await client.receive()
    client.socket.destroy()
  })
  const section = [
    `${origin("make bench WHAT=lost-node")} One of three nodes on one machine is killed. It has ` +
    `${clients.toLocaleString("en")} offline sessions with ${messages} queued messages each.`,
    "",
    "| from `ctl cluster remove` until | time |",
    "| --- | ---: |",
    `| all sessions are on the other nodes, and the command ends | ${removed} |`,
    `| all clients have then connected, ${atOnce} at a time, and have their messages | ${seconds()} |`
  ].join("\n")
  console.log(section)
  if (process.env["CLIENTS"] === undefined) writeSection("reference/benchmarks.md", "bench WHAT=lost-node", section)
} finally {
  for (const node of nodes) await node.stop("SIGKILL")
  fs.rmSync(folder, { recursive: true })
}
