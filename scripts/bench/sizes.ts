// `make bench WHAT=sizes`: time and memory with 1, 10 and 100 times a usual number of subscriptions, retained topics,
// sessions and access rules. Each cell gets a new broker. The exit code is 1 if a cost grows faster than n log n.
// Environment: EMQTTD. Only a run without it writes docs/benchmarks.md.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { execFile } from "node:child_process"
import { promisify } from "node:util"
import { builtExecutable, residentBytes, type RunningBroker, scratchFolder, startEmqttd } from "./brokers.ts"
import { buildLoadGenerator, runLoadGenerator } from "./loadGenerator.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { writeSection } from "./writtenSection.ts"

interface Stage {
  readonly broker: RunningBroker
  readonly rulesFile: string
  readonly reload: () => Promise<unknown>
}

interface Subject {
  readonly title: string
  readonly usual: number
  /** Afterwards the broker has `count` of them. */
  readonly add: (count: number, stage: Stage) => Promise<unknown>
}

/** Runs `work` for the numbers below `count`, 100 at a time. */
const forEachNumber = async (count: number, work: (n: number) => Promise<void>): Promise<void> => {
  let next = 0
  await Promise.all(Array.from({ length: 100 }, async () => {
    while (next < count) await work(next++)
  }))
}

const subscriber = async (port: number, id: number, filters: number, expiry: number): Promise<ProbeClient> => {
  const { client } = await ProbeClient.connect(port, `meter-${id}`, expiry, `127.0.1.${1 + id % 250}`)
  const topics = Array.from({ length: filters }, (_, n) => `plant/${id}/${n}/${n % 5 === 4 ? "+" : "value"}`)
  client.send({ cmd: "subscribe", messageId: 1, subscriptions: topics.map((topic) => ({ topic, qos: 1 })) })
  const response = await client.next("suback")
  if (response.cmd !== "suback" || response.granted.some((code) => code !== 1)) throw new Error("a filter was refused")
  return client
}

const subjects: ReadonlyArray<Subject> = [
  {
    title: "subscriptions, a fifth with a wildcard",
    usual: 10_000,
    add: (count, { broker }) => forEachNumber(count / 500, async (n) => void await subscriber(broker.port, n, 500, 0))
  },
  {
    title: "retained topics, stored and then read",
    usual: 10_000,
    add: (count, { broker }) =>
      runLoadGenerator(`retain --count ${count} --qos 1 --sub-qos 0 --window 2000 --strict`.split(" "), broker)
  },
  {
    title: "stored sessions with a subscription",
    usual: 1_000,
    add: (count, { broker }) =>
      forEachNumber(count, async (n) => (await subscriber(broker.port, n, 1, 3_600)).send({ cmd: "disconnect" }))
  },
  {
    title: "access rules, read by a reload",
    usual: 1_000,
    add: (count, { reload, rulesFile }) => {
      const rules = Array.from({ length: count }, (_, n) => `{allow, {user, "user-${n}"}, pubsub, ["plant/${n}/#"]}.\n`)
      fs.writeFileSync(rulesFile, rules.join(""))
      return reload()
    }
  }
]

const measure = async ({ add }: Subject, count: number) => {
  const folder = scratchFolder()
  const [data, rulesFile] = [path.join(folder, "data"), path.join(folder, "acl.config")]
  fs.writeFileSync(rulesFile, "{allow, all}.\n")
  const more = ["[authorization]", `sources = [{ type = "acl_config", path = ${JSON.stringify(rulesFile)} }]`]
  const command = builtExecutable()
  const [program = "", ...args] = command
  const reload = () => promisify(execFile)(program, [...args, "ctl", "reload", "--data", data])
  const broker = await startEmqttd({ command, data, more })
  try {
    await reload()
    const [before, began] = [residentBytes(broker.pid), performance.now()]
    await add(count, { broker, rulesFile, reload })
    const seconds = (performance.now() - began) / 1000
    await pause(500)
    return { count, seconds, bytes: residentBytes(broker.pid) - before }
  } finally {
    await broker.stop()
    fs.rmSync(folder, { recursive: true, force: true })
  }
}

buildLoadGenerator()
const lines = [
  `${os.cpus()[0]?.model}, ${os.cpus().length} cores; \`make bench WHAT=sizes\`. ` +
  "A cell has the time to add them all, and the resident memory that this adds.",
  "",
  "| | usual number | 1 × | 10 × | 100 × |",
  "| --- | ---: | ---: | ---: | ---: |"
]
for (const subject of subjects) {
  const { title, usual } = subject
  const small = await measure(subject, usual)
  const medium = await measure(subject, 10 * usual)
  const large = await measure(subject, 100 * usual)
  const cells = [small, medium, large].map((one) => `${one.seconds.toFixed(2)} s, ${(one.bytes / 1e6).toFixed(0)} MB`)
  lines.push(`| ${title} | ${usual.toLocaleString("en")} | ${cells.join(" | ")} |`)
  const allowed = 10 * Math.log(large.count) / Math.log(medium.count)
  if (large.seconds > allowed * medium.seconds || large.bytes > allowed * medium.bytes) process.exitCode = 1
}
console.log(lines.join("\n"))
if (process.env["EMQTTD"] === undefined) writeSection("benchmarks.md", "bench WHAT=sizes", lines.join("\n"))
