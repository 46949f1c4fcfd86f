// `make bench WHAT=failures`: measures failures of a node and storms of reconnects, in clusters of three nodes with a
// PostgreSQL of their own. The exit code is 1 if a figure is above its limit. Without ONLY and SESSIONS it writes into
// docs/reference/benchmarks.md.
// Environment: ONLY=waits,adoption (or storm, which compares with the executable BASE), SESSIONS and RUNS.
import * as fs from "node:fs"
import { missingPgBouncer, PgBouncer } from "../../test/support/PgBouncer.ts"
import { missingPostgres, PostgresServer } from "../../test/support/PostgresServer.ts"
import { earlyClients, measureAdoption } from "./failures/measureAdoption.ts"
import { measureStorm, stormWidth } from "./failures/measureStorm.ts"
import { awaySeconds, measureWaits } from "./failures/measureWaits.ts"
import { grouped, numberFrom } from "./figures.ts"
import { origin } from "./origin.ts"
import { writeSection } from "./writtenSection.ts"

const { BASE: base = "", ONLY, SESSIONS } = process.env
const sessions = numberFrom("SESSIONS", 10_000)
const runs = numberFrom("RUNS", 3)

const failures = [
  { signal: "SIGKILL", title: "killed", limitMillis: 5_000 },
  { signal: "SIGSTOP", title: "frozen", limitMillis: 15_000 }
] as const
/** The limit for the clients of healthy nodes. */
const healthyMillis = 500
const stormRatio = 1.5
/** The default of PgBouncer. */
const poolSize = 20

const row = (...cells: ReadonlyArray<string>): string => `| ${cells.join(" | ")} |`
const seconds = (millis: number): string => millis === 0 ? "never" : `${(millis / 1000).toFixed(2)} s`

const demand = (what: string, figure: number, limit: number): void => {
  if (figure <= limit) return
  console.error(`bench: ${what} is ${figure.toFixed(2)}, and its limit is ${limit}`)
  process.exitCode = 1
}

const withPostgres = async <A>(measure: (server: PostgresServer) => Promise<A>): Promise<A> => {
  const server = PostgresServer.start(undefined, "on")
  try {
    return await measure(server)
  } finally {
    server.stop()
  }
}

async function* waits(server: PostgresServer): AsyncGenerator<string> {
  yield "With ownership by gossip, one node fails, and one of its clients tries another node until it is served."
  yield `With SQLite the node returns after ${awaySeconds} s. With PostgreSQL it never returns, and \`adopt_after\` is ${awaySeconds} s.`
  yield ""
  yield "| store | the node is | counts as dead | healthy nodes: longest PUBACK | longest delivery | its client: CONNACK | stored messages |"
  yield "|---|---|---:|---:|---:|---:|---:|"
  for (const store of ["SQLite", "PostgreSQL"]) {
    for (const { signal, title } of failures) {
      const storeUrl = (node: number) => server.url(`${title}_${node}`)
      const { connack, dead, delivery, puback, session } = await measureWaits(
        signal,
        store === "SQLite" ? {} : { storeUrl }
      )
      yield row(store, title, ...[dead, puback, delivery, connack, session].map(seconds))
      demand("the wait at a healthy node in ms", Math.max(puback, delivery), healthyMillis)
    }
  }
}

async function* adoption(server: PostgresServer): AsyncGenerator<string> {
  yield `With ownership in the database, a node with ${grouped(sessions)} sessions fails and never returns. ` +
    `${earlyClients} of its clients connect to the other nodes at once, and the rest when these are served.`
  yield "The times end when the last of these clients has its session and its messages."
  yield ""
  yield `| PostgreSQL | the node is | the first ${earlyClients} clients | all clients |`
  yield "|---|---|---:|---:|"
  const pooler = await PgBouncer.start(server.url(""), poolSize)
  try {
    for (const [way, database] of [["directly", server], ["behind PgBouncer", pooler]] as const) {
      for (const { limitMillis, signal, title } of failures) {
        const { all, early } = await measureAdoption(signal, database.url("emqttd"), sessions)
        yield row(way, title, seconds(early), seconds(all))
        if (database === server) demand(`the wait for a ${title} node in ms`, early, limitMillis)
      }
    }
  } finally {
    await pooler.stop()
  }
}

async function* storm(server: PostgresServer): AsyncGenerator<string> {
  yield `In a storm, ${grouped(sessions)} clients resume their sessions, ${stormWidth} at a time. ` +
    "The former release has a schema for each node. The CPU time includes that of PostgreSQL."
  yield ""
  yield "| clients return to | time: former release | ownership in the database | ratio | CPU: former release | ownership in the database | ratio |"
  yield "|---|---:|---:|---:|---:|---:|---:|"
  const storms = await withPostgres((other) => measureStorm({ base, servers: [other, server], sessions, runs }))
  for (const { base: before, database, to } of storms) {
    const cells = (["millis", "cpuMillis"] as const).flatMap((key) => {
      const ratio = database[key] / before[key]
      demand(`the ratio of ${key === "millis" ? "time" : "CPU time"} in a storm to ${to}`, ratio, stormRatio)
      return [seconds(before[key]), seconds(database[key]), ratio.toFixed(2)]
    })
    yield row(to, ...cells)
  }
}

const parts = new Map([["waits", waits], ["adoption", adoption], ["storm", storm]])
const chosen = ONLY ? ONLY.split(",") : ["waits", "adoption"]
const obstacle = missingPostgres ??
  (chosen.every((name) => parts.has(name))
    ? undefined
    : `ONLY=${ONLY}: the parts are ${[...parts.keys()].join(", ")}`) ??
  (chosen.includes("adoption") ? missingPgBouncer : undefined) ??
  (chosen.includes("storm") && !fs.existsSync(base) ? "the storm needs BASE=/path/to/released/emqttd" : undefined)
if (obstacle !== undefined) {
  console.error(`bench: ${obstacle}`)
  process.exit(2)
}

const lines = [
  `${origin("make bench WHAT=failures")} ` +
  "Three nodes, their clients and PostgreSQL share this machine."
]
for (const [name, part] of parts) {
  if (!chosen.includes(name)) continue
  lines.push("")
  await withPostgres(async (server) => {
    for await (const line of part(server)) {
      console.log(line)
      lines.push(line)
    }
  })
}
if (!ONLY && !SESSIONS) writeSection("reference/benchmarks.md", "bench WHAT=failures", lines.join("\n"))
