// `make bench WHAT=library`: the built package beside aedes, on the same Node.js. It measures messages per CPU second and
// the start of a further broker, and writes the figures into docs/reference/benchmarks.md. The brokers take turns, so a
// busy machine disturbs both. Environment: AEDES=/a/folder/in/which/aedes/is/installed NODE=node RUNS=5 SECS=3
// WARMUP=2.
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { freePort } from "../freePort.ts"
import { projectRoot, scratchFolder, startProcess } from "./brokers.ts"
import { grouped, median, numberFrom } from "./figures.ts"
import { buildLoadGenerator, errorsOf, runLoadGenerator } from "./loadGenerator.ts"
import { origin, runsOf } from "./origin.ts"
import { scenarios } from "./scenarios.ts"
import { writeSection } from "./writtenSection.ts"

const [runs, seconds, warmup] = [numberFrom("RUNS", 5), numberFrom("SECS", 3), numberFrom("WARMUP", 2)]
const node = process.env["NODE"] || "node"
const aedes = path.resolve(process.env["AEDES"] ?? "", "node_modules/aedes")
if (!fs.existsSync(aedes)) {
  console.error("bench: run `npm install aedes` in another folder, then: AEDES=/that/folder make bench WHAT=library")
  process.exit(2)
}

const modules = { emqttd: path.join(projectRoot, "dist/npm/index.js"), aedes: path.join(aedes, "aedes.js") }
type Kind = keyof typeof modules

const hostArguments = (kind: Kind, job: "serve" | "start", number: number): ReadonlyArray<string> => [
  path.join(import.meta.dirname, "library/host.js"),
  kind,
  modules[kind],
  job,
  String(number)
]

const perCpuSecond = (id: "qos0" | "qos1") => async (kind: Kind): Promise<number> => {
  const load = scenarios.find((one) => one.id === id)?.load
  if (typeof load !== "object") throw new Error(`the scenario ${id} has no arguments for the load generator`)
  const port = await freePort()
  const broker = await startProcess([node, ...hostArguments(kind, "serve", port)], port, scratchFolder())
  try {
    const result = await runLoadGenerator([...load, "--warmup", String(warmup), "--secs", String(seconds)], broker)
    for (const error of errorsOf(result)) console.error(`${kind}, ${id}: ${error}`)
    return Number(result["msgs_per_broker_cpu_s"])
  } finally {
    await broker.stop()
  }
}

/** Measures the brokers of a new process from the number `first` to the number `last`. */
const startMillis = (first: number, last: number) => async (kind: Kind): Promise<number> => {
  const printed = execFileSync(node, hostArguments(kind, "start", last), { encoding: "utf8" })
  return median((JSON.parse(printed) as ReadonlyArray<number>).slice(first - 1))
}

const millis = (value: number): string => `${value.toFixed(1)} ms`

const rows = [
  { title: "messages per CPU second, QoS 0", measure: perCpuSecond("qos0"), shown: grouped },
  { title: "messages per CPU second, QoS 1", measure: perCpuSecond("qos1"), shown: grouped },
  { title: "start of the first broker, after the import", measure: startMillis(1, 1), shown: millis },
  { title: "start of the second broker", measure: startMillis(2, 2), shown: millis },
  { title: "start of a further broker, median of 20", measure: startMillis(2, 21), shown: millis }
]

buildLoadGenerator()

const lines: Array<string> = []
for (const { measure, shown, title } of rows) {
  const figures = { emqttd: new Array<number>(), aedes: new Array<number>() }
  for (let run = 0; run < runs; run++) {
    for (const kind of run % 2 === 0 ? ["emqttd", "aedes"] as const : ["aedes", "emqttd"] as const) {
      figures[kind].push(await measure(kind))
    }
  }
  const [ours, theirs] = [median(figures.emqttd), median(figures.aedes)]
  lines.push(`| ${title} | ${shown(ours)} | ${shown(theirs)} | ${(ours / theirs).toFixed(1)} |`)
}

const { version } = JSON.parse(fs.readFileSync(path.join(aedes, "package.json"), "utf8")) as { version: string }
const text = [
  `${origin("make bench WHAT=library")} ${runsOf(runs, seconds, warmup)}, ` +
  `on Node.js ${execFileSync(node, ["--version"], { encoding: "utf8" }).trim()}, ` +
  "with 100 publishers and 100 subscribers over TCP.",
  "",
  `| | emqttd | aedes ${version} | emqttd / aedes |`,
  "|---|---|---|---|",
  ...lines
].join("\n")
console.log(text)
writeSection("reference/benchmarks.md", "bench WHAT=library", text)
