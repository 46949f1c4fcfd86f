// Measures how much a feature slows down the packet path: it runs the same load with and without the feature in the
// settings, in turn. The result is the median of the ratios within each pair of runs. `make bench WHAT=costs` runs it
// and writes its section of docs/reference/benchmarks.md. Environment: RUNS=9 SECS=1 WARMUP=1.5. With ONLY=rules it
// measures one feature and only prints the table.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { startEmqttd } from "./brokers.ts"
import { buildLoadGenerator, runLoadGenerator } from "./loadGenerator.ts"
import { origin, runsOf } from "./origin.ts"
import { median } from "./report.ts"
import { writeSection } from "./writtenSection.ts"

const numberFrom = (name: string, otherwise: number): number => Number(process.env[name] || otherwise)
const runs = numberFrom("RUNS", 9)
const seconds = numberFrom("SECS", 1)
const warmup = numberFrom("WARMUP", 1.5)

/** 1,000 rules. The clients of the benchmark match only the last one, which allows everything. */
const thousandRules = (): string => {
  const rules = Array.from({ length: 999 }, (_, index) => {
    const topic = `["site/${index}/+/set", "plant/%u/${index}/#"]`
    switch (index % 5) {
      case 0:
        return `{allow, {user, "user${index}"}, pubsub, ${topic}}.`
      case 1:
        return `{deny, {client, "client${index}"}, publish, ${topic}}.`
      case 2:
        return `{deny, {ipaddr, "10.${index % 256}.0.0/16"}, subscribe, ${topic}}.`
      default:
        return `{deny, all, publish, ${topic}}.`
    }
  })
  return [...rules, "{allow, all}."].join("\n")
}

const loads: ReadonlyArray<readonly [name: string, args: string]> = [
  ["100 pairs, QoS 0", "--pubs 100 --subs 100 --qos 0 --outstanding 20"],
  ["100 pairs, QoS 1", "--pubs 100 --subs 100 --qos 1 --window 20 --outstanding 20"],
  ["1,000 subscribers with wildcards, QoS 0", "--layout wild --pubs 10 --subs 1000 --outstanding 200"]
]

interface Variant {
  readonly id: string
  readonly title: string
  readonly without: ReadonlyArray<string>
  readonly with: ReadonlyArray<string>
}

const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-costs-"))
const rulesFile = path.join(folder, "acl.config")
fs.writeFileSync(rulesFile, thousandRules())

const variants: ReadonlyArray<Variant> = [
  {
    id: "rules",
    title: "1,000 access rules",
    without: ["[authorization]", "sources = []"],
    with: ["[authorization]", `sources = [{ type = "acl_config", path = ${JSON.stringify(rulesFile)} }]`]
  },
  {
    id: "rates",
    title: "rate limits that no client reaches",
    without: [],
    with: ["[limits]", "message_rate = 10000000", 'byte_rate = "1GiB"']
  }
]

const once = async (more: ReadonlyArray<string>, load: string): Promise<number> => {
  const broker = await startEmqttd({ more, keeping: "nothing", seconds })
  try {
    const args = ["pubsub", ...load.split(" "), "--secs", String(seconds), "--warmup", String(warmup)]
    return Number((await runLoadGenerator(args, broker))["msgs_per_broker_cpu_s"])
  } finally {
    await broker.stop()
  }
}

const main = async (): Promise<void> => {
  buildLoadGenerator()
  const only = process.env["ONLY"] ?? ""
  const lines: Array<string> = []
  for (const variant of variants.filter(({ id }) => only === "" || only === id)) {
    for (const [name, load] of loads) {
      const pairs: Array<{ readonly without: number; readonly with: number }> = []
      for (let run = 0; run < runs; run++) {
        // The order changes with each run, so a machine that becomes slower or faster affects both in the same way.
        const first = run % 2 === 0 ? await once(variant.without, load) : undefined
        const second = await once(variant.with, load)
        pairs.push({ without: first ?? await once(variant.without, load), with: second })
      }
      const ratio = median(pairs.map((pair) => pair.with / pair.without)) ?? NaN
      lines.push(`| ${variant.title} | ${name} | ${ratio.toFixed(2)} |`)
      console.log(lines.at(-1))
    }
  }
  if (only !== "") return
  const section = [
    `${origin("make bench WHAT=costs")} ${runsOf(runs, seconds, warmup)}.`,
    "",
    "| with | load | messages per CPU second, as a ratio to a broker without |",
    "| --- | --- | ---: |",
    ...lines
  ].join("\n")
  writeSection("reference/benchmarks.md", "bench WHAT=costs", section)
}

try {
  await main()
} finally {
  fs.rmSync(folder, { recursive: true, force: true })
}
