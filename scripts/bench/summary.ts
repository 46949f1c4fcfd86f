// Makes the README's table of speed from the measured tables of docs/reference/benchmarks.md.

/** The name in the mark of the README's table. */
export const summaryTarget = "bench, from docs/reference/benchmarks.md"

const rows = [
  ["bench WHAT=ordinary", "ordinary", "CPU time for each message", "CPU time for a message, at 2,000 a second"],
  ["bench", "qos1", "messages per CPU second", "QoS 1 messages per CPU second, at full load"],
  [
    "bench WHAT=everyday",
    "offline",
    "messages stored per second",
    "messages queued a second for offline clients (emqttd on disk, Mosquitto in memory)"
  ],
  ["bench", "idle", "memory per connection", "memory for an idle client"]
] as const

const cellsOf = (line: string): ReadonlyArray<string> => line.split("|").slice(1, -1).map((cell) => cell.trim())

/** `sectionOf` returns the written section of a `make` target. Throws if a section lacks its row. */
export const summary = (sectionOf: (target: string) => string): string =>
  [
    "| on two cores | emqttd | Mosquitto 2.1 |",
    "|---|---:|---:|",
    ...rows.map(([target, scenario, figure, title]) => {
      const [head = [], ...body] = sectionOf(target).split("\n").filter((line) => line.startsWith("|")).map(cellsOf)
      const cells = body.find(([load, name]) => load?.startsWith(`\`${scenario}\``) && name === figure)
      if (cells === undefined) throw new Error(`the table of make ${target} lacks "${figure}" for ${scenario}`)
      const columns = ["emqttd", "Mosquitto"].map((broker) => head.findIndex((name) => name.startsWith(broker)))
      return `| ${title} | ${columns.map((at) => cells[at] ?? "–").join(" | ")} |`
    })
  ].join("\n")
