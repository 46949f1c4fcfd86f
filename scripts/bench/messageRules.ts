// `make bench WHAT=rules`: what message rules cost the broker, in messages per CPU second beside a broker without
// rules. The cases take turns, so a busy machine disturbs all of them.
// Environment: RUNS=5 SECS=3 WARMUP=1. It starts a PostgreSQL of its own, with fsync off, if the system has one.
import { missingPostgres, PostgresServer } from "../../test/support/PostgresServer.ts"
import { median } from "./figures.ts"
import { buildLoadGenerator } from "./loadGenerator.ts"
import { measureRule, rule, ruleIntoPostgres } from "./measureRule.ts"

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
  ...(database === undefined ? [] : [{ title: toDatabase, settings: ruleIntoPostgres(database) }])
]

/** The baseline: the server reads such rows from a file, without a broker. Returns rows a second. */
const copyRate = (server: PostgresServer): number => {
  const rows = 1_000_000
  const file = `${server.query("SHOW data_directory")}/rows`
  server.query(`COPY (SELECT 'lg/' || n % 100, 1700000000000 + n FROM generate_series(1, ${rows}) n) TO '${file}'`)
  const begun = performance.now()
  server.query(`COPY public.bench_rules FROM '${file}'`)
  return rows / (performance.now() - begun) * 1000
}

buildLoadGenerator()

const figures = new Map(cases.map(({ title }) => [title, new Array<number>()]))
const rowRates: Array<number> = []
for (let run = 0; run < runs; run++) {
  for (const { settings, title } of run % 2 === 0 ? cases : cases.toReversed()) {
    const { perCpuSecond, perSecond } = await measureRule(settings, { seconds, warmup })
    figures.get(title)?.push(perCpuSecond)
    if (title === toDatabase) rowRates.push(perSecond)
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
