// `make bench WHAT=rules`: what message rules cost the broker, in messages per CPU second beside a broker without
// rules. The cases take turns, so a busy machine disturbs all of them.
// Environment: RUNS=5 SECS=3 WARMUP=1. It starts a PostgreSQL of its own, with fsync off, if the system has one.
import * as fs from "node:fs"
import { setTimeout as delay } from "node:timers/promises"
import { missingPostgres, PostgresServer } from "../../test/support/PostgresServer.ts"
import { freePort, type RunningBroker, startEmqttd } from "./brokers.ts"
import { buildLoadGenerator, runLoadGenerator } from "./loadGenerator.ts"

const runs = Number(process.env["RUNS"] || 5)
const seconds = Number(process.env["SECS"] || 3)
const warmup = Number(process.env["WARMUP"] || 1)
const database = missingPostgres === undefined ? PostgresServer.start() : undefined
process.on("exit", () => database?.stop())
const toDatabase = "a rule that writes to PostgreSQL"

interface Case {
  readonly title: string
  readonly settings: ReadonlyArray<string>
}

const rule = (sql: string, ...more: ReadonlyArray<string>): ReadonlyArray<string> => [
  "[message_rules.r]",
  `sql = '''${sql}'''`,
  ...more
]

const cases: ReadonlyArray<Case> = [
  { title: "no rule", settings: [] },
  { title: "a rule for other topics", settings: rule(`SELECT * FROM "other/#"`, 'publish_topic = "never"') },
  {
    title: "a rule whose WHERE is false",
    settings: rule(`SELECT qos FROM "lg/#" WHERE qos = 7`, 'publish_topic = "never"')
  },
  {
    title: "a rule that writes to a file",
    settings: [
      ...rule(`SELECT topic, timestamp FROM "lg/#"`, 'sink = "f"'),
      "[sinks.f]",
      'type = "file"',
      'path = "out"'
    ]
  },
  ...(database === undefined ? [] : [{
    title: toDatabase,
    settings: [
      ...rule(
        `SELECT topic, timestamp FROM "lg/#"`,
        'sink = "db"',
        'template = "INSERT INTO public.bench_rules (topic, at) VALUES (${topic}, ${timestamp})"'
      ),
      "[sinks.db]",
      'type = "postgres"',
      `url = "${database.url("public")}"`
    ]
  }])
]

database?.query("CREATE TABLE public.bench_rules (topic text, at bigint)")

/** The baseline: the server reads such rows from a file, without a broker. Returns rows a second. */
const copyRate = (server: PostgresServer): number => {
  const rows = 1_000_000
  const file = `${server.query("SHOW data_directory")}/rows`
  server.query(`COPY (SELECT 'lg/' || n % 100, 1700000000000 + n FROM generate_series(1, ${rows}) n) TO '${file}'`)
  const begun = performance.now()
  server.query(`COPY public.bench_rules FROM '${file}'`)
  return rows / (performance.now() - begun) * 1000
}

const cpuSecondsOf = (pid: number): number => {
  const [user, system] = fs.readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ").slice(11) ?? []
  return (Number(user) + Number(system)) / 100
}

/** Results that the rule has not written yet. */
const storedAt = async (httpPort: number): Promise<number> => {
  const text = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
  return Number(/^emqttd_message_rule_stored\{.*\} (\S+)/m.exec(text)?.[1] ?? 0)
}

/** Measures until the sink has all results, because a rule that only stores its results would look too cheap. */
const measure = async (broker: RunningBroker, httpPort: number, secs: number) => {
  const [begun, cpuBefore] = [performance.now(), cpuSecondsOf(broker.pid)]
  const load = "pubsub --pubs 100 --subs 100 --qos 1 --window 20 --outstanding 20 --warmup 0".split(" ")
  const messages = Number((await runLoadGenerator([...load, "--secs", String(secs)], broker))["sent"])
  while (await storedAt(httpPort) > 0) {
    if (performance.now() - begun > secs * 1000 + 120_000) throw new Error("the sink does not take the results")
    await delay(100)
  }
  const perSecond = messages / (performance.now() - begun) * 1000
  return { perSecond, perCpuSecond: messages / (cpuSecondsOf(broker.pid) - cpuBefore) }
}

buildLoadGenerator()

const median = (values: ReadonlyArray<number>): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN

const figures = new Map(cases.map(({ title }) => [title, new Array<number>()]))
const rowRates: Array<number> = []
for (let run = 0; run < runs; run++) {
  for (const { settings, title } of run % 2 === 0 ? cases : cases.toReversed()) {
    const httpPort = await freePort()
    const broker = await startEmqttd({ more: ["[http]", `port = ${httpPort}`, ...settings] })
    try {
      await measure(broker, httpPort, warmup)
      const { perCpuSecond, perSecond } = await measure(broker, httpPort, seconds)
      figures.get(title)?.push(perCpuSecond)
      if (title === toDatabase) rowRates.push(perSecond)
    } finally {
      await broker.stop()
    }
  }
}
const without = median(figures.get("no rule") ?? [])
for (const [title, values] of figures) {
  const figure = median(values)
  console.log(`${title}: ${Math.round(figure)} messages a CPU second, ${(figure / without).toFixed(2)} of no rule`)
}
console.log(
  database === undefined
    ? missingPostgres
    : `rows a second in PostgreSQL: ${Math.round(median(rowRates))} by the rule, ${
      Math.round(copyRate(database))
    } by COPY`
)
