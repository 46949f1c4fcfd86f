// `make bench-rules`: what message rules cost the broker, in messages per CPU second beside a broker without rules. The
// cases take turns, so a busy machine disturbs all of them.
// Environment: RUNS=5 SECS=3 WARMUP=1, POSTGRES=postgres://user@host/database (left out: no rule writes to a database).
import { spawnSync } from "node:child_process"
import { startEmqttd } from "./brokers.ts"
import { buildLoadGenerator, runLoadGenerator } from "./loadGenerator.ts"

const runs = Number(process.env["RUNS"] || 5)
const seconds = Number(process.env["SECS"] || 3)
const warmup = Number(process.env["WARMUP"] || 1)
const database = process.env["POSTGRES"] ?? ""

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
  ...(database === "" ? [] : [{
    title: "a rule that writes to PostgreSQL",
    settings: [
      ...rule(
        `SELECT topic, timestamp FROM "lg/#"`,
        'sink = "db"',
        'template = "INSERT INTO bench_rules (topic, at) VALUES (${topic}, ${timestamp})"'
      ),
      "[sinks.db]",
      'type = "postgres"',
      `url = "${database}"`
    ]
  }])
]

if (database !== "") {
  const { status } = spawnSync("psql", [
    database,
    "-qc",
    "CREATE TABLE IF NOT EXISTS bench_rules (topic text, at bigint)"
  ])
  if (status !== 0) throw new Error(`psql cannot reach ${database}`)
}

buildLoadGenerator()

const median = (values: ReadonlyArray<number>): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN

const figures = new Map(cases.map(({ title }) => [title, new Array<number>()]))
for (let run = 0; run < runs; run++) {
  for (const { settings, title } of run % 2 === 0 ? cases : cases.toReversed()) {
    const broker = await startEmqttd({ more: ["[http]", "enabled = false", ...settings] })
    try {
      const load = "pubsub --pubs 100 --subs 100 --qos 1 --window 20 --outstanding 20".split(" ")
      const result = await runLoadGenerator([...load, "--warmup", String(warmup), "--secs", String(seconds)], broker)
      figures.get(title)?.push(Number(result["msgs_per_broker_cpu_s"]))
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
