// Formats the results of `make bench` as a table and a chart for docs/reference/benchmarks.md, and a longer table for
// the terminal. Plain code without I/O.
// Invariant: a run that failed or lost a message counts for no figure.
import type { Result } from "./loadGenerator.ts"
import { type Bar, errorKeys, type Figure, type Scenario } from "./scenarios.ts"

/** One measurement. `broker` is the broker's id. */
export interface Row {
  readonly scenario: string
  readonly broker: string
  readonly run: number
  readonly result: Result
}

export interface Frame {
  readonly brokers: ReadonlyArray<{ readonly id: string; readonly title: string }>
  readonly scenarios: ReadonlyArray<Scenario>
  readonly rows: ReadonlyArray<Row>
  /** The sentences before the table. */
  readonly setup: string
}

export const median = (values: ReadonlyArray<number>): number | undefined => {
  const sorted = values.filter(Number.isFinite).toSorted((a, b) => a - b)
  if (sorted.length === 0) return undefined
  const upper = sorted[sorted.length >> 1]!
  return sorted.length % 2 ? upper : (sorted[(sorted.length >> 1) - 1]! + upper) / 2
}

/** Returns the errors of a run: figures that should be 0, such as lost messages, and the reason if the run failed. */
export const errorsOf = (result: Result): ReadonlyArray<string> => [
  ...errorKeys.flatMap((key) =>
    Number(result[key] ?? 0) > 0 ? [`${key} ${Number(result[key]).toLocaleString("en")}`] : []
  ),
  ...(result["store_acked"] === 0 ? ["not all were acknowledged"] : []),
  ...(typeof result["error"] === "string" ? [result["error"].split("\n")[0] ?? ""] : [])
]

const soundRows = (frame: Frame, scenario: Scenario): ReadonlyArray<Row> =>
  frame.rows.filter((row) => row.scenario === scenario.id && errorsOf(row.result).length === 0)

export const figureOf = (
  frame: Frame,
  scenario: Scenario,
  broker: string,
  figure: Figure
): number | undefined =>
  median(
    soundRows(frame, scenario).filter((row) => row.broker === broker)
      .map((row) => Number(row.result[figure.key] ?? NaN))
  )

/** The runs differ too much for more digits. */
const grouped = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 }).format

const shown = (value: number | undefined, figure: Figure): string =>
  value === undefined ? "–" : `${grouped(value)}${figure.unit === "" ? "" : ` ${figure.unit}`}`

const ratioOf = (ours: number | undefined, theirs: number | undefined): number | undefined =>
  ours === undefined || theirs === undefined || theirs === 0 ? undefined : ours / theirs

/** Above 1 if emqttd is better, also for times and sizes. */
const leadOf = ({ better }: Figure, ours: number | undefined, theirs: number | undefined): number | undefined =>
  better === "higher" ? ratioOf(ours, theirs) : ratioOf(theirs, ours)

/** Compares each run with the run of the scenario `beside` in the same round. Returns the median of the ratios. */
const besideRatio = (frame: Frame, scenario: Scenario, { key }: Figure): number | undefined =>
  median(
    soundRows(frame, scenario).filter(({ broker }) => broker === "emqttd").map(({ result, run }) => {
      const beside = frame.rows.find((row) =>
        row.scenario === scenario.beside && row.run === run && row.broker === "emqttd"
      )
      return ratioOf(Number(result[key] ?? NaN), Number(beside?.result[key] ?? NaN)) ?? NaN
    })
  )

const barText = (bar: Bar | undefined, figure: Figure): string => {
  switch (bar?.kind) {
    case undefined:
      return ""
    case "times":
      return `≥ ${bar.least} ×`
    case "at least":
      return `≥ ${shown(bar.least, { ...figure })}`
    case "at most":
      return `≤ ${shown(bar.most, figure)}`
    case "own": {
      const times = bar.times === 1 ? "" : `${bar.times} × `
      return `${figure.better === "higher" ? "≥" : "≤"} ${times}\`${bar.scenario}\`${
        bar.plus === 0 ? "" : ` + ${shown(bar.plus, figure)}`
      }`
    }
  }
}

/** Returns true if the figure meets the bar, and undefined if there is no bar or a figure is missing. */
export const isMet = (
  bar: Bar | undefined,
  figure: Figure,
  ours: number | undefined,
  theirs: number | undefined,
  /** The figure of emqttd in the scenario that the bar names. */
  own?: number
): boolean | undefined => {
  if (bar === undefined || ours === undefined) return undefined
  if (bar.kind === "own") {
    if (own === undefined) return undefined
    const limit = own * bar.times + bar.plus
    return figure.better === "higher" ? ours >= limit : ours <= limit
  }
  if (bar.kind === "at least") return ours >= bar.least
  if (bar.kind === "at most") return ours <= bar.most
  const lead = leadOf(figure, ours, theirs)
  return lead === undefined ? undefined : lead >= bar.least
}

const verdict = (met: boolean | undefined): string => met === undefined ? "" : met ? "yes" : "NO"

const tableOf = (lines: ReadonlyArray<ReadonlyArray<string>>, named: number): string =>
  [lines[0] ?? [], (lines[0] ?? []).map((_, index) => index < named ? "---" : "---:"), ...lines.slice(1)]
    .map((cells) => `| ${cells.join(" | ")} |`).join("\n")

interface Line {
  readonly scenario: Scenario
  readonly figure: Figure
  readonly cells: ReadonlyArray<string>
  readonly ours: number | undefined
  /** The other brokers with a figure, the best one first. */
  readonly peers: ReadonlyArray<{ readonly id: string; readonly title: string; readonly value: number }>
}

const ratioText = (ratio: number | undefined, to = ""): string =>
  ratio === undefined ? "" : `${ratio.toFixed(2)} ×${to}`

const hasBase = (frame: Frame): boolean => frame.brokers.some(({ id }) => id === "base")

const linesOf = (frame: Frame): ReadonlyArray<Line> =>
  frame.scenarios.flatMap((scenario) =>
    scenario.figures.map((figure) => {
      const value = (broker: string) => figureOf(frame, scenario, broker, figure)
      const ours = value("emqttd")
      const peers = frame.brokers.filter(({ id }) => !["emqttd", "base", "floor"].includes(id))
        .map((peer) => ({ ...peer, value: value(peer.id) ?? 0 })).filter((peer) => peer.value > 0)
        .toSorted((a, b) => figure.better === "higher" ? b.value - a.value : a.value - b.value)
      const cells = [
        ...frame.brokers.map((broker) => shown(value(broker.id), figure)),
        ratioText(leadOf(figure, ours, peers[0]?.value)) ||
        ratioText(besideRatio(frame, scenario, figure), ` \`${scenario.beside}\``),
        ...hasBase(frame) ? [ratioText(leadOf(figure, ours, value("base")))] : []
      ]
      return { scenario, figure, cells, ours, peers }
    })
  )

const columns = (frame: Frame): ReadonlyArray<string> => [
  ...frame.brokers.map(({ title }) => title),
  "to the best other",
  ...hasBase(frame) ? ["to BASE"] : []
]

const pageLines = (frame: Frame): ReadonlyArray<Line> =>
  linesOf(frame).filter(({ figure, ours }) => figure.isDetail === undefined && ours !== undefined)

/** Makes the section of docs/reference/benchmarks.md: the conditions of the measurement, and the main figures. */
export const pageSection = (frame: Frame): string =>
  [
    frame.setup,
    "",
    tableOf([
      ["load", "figure", ...columns(frame)],
      ...pageLines(frame)
        .map(({ cells, figure, scenario }) => [`\`${scenario.id}\`: ${scenario.title}`, figure.title, ...cells])
    ], 2)
  ].join("\n")

/**
 * Makes an SVG with the ratio to the best other broker for each row of the page. A stored row has a second bar for
 * RabbitMQ. The scale is logarithmic, so twice and half are equally long. The chart has its own background, because the
 * theme of a page can differ from that of the browser.
 */
export const chart = (frame: Frame): string => {
  const bars = pageLines(frame).flatMap(({ figure, ours, peers, scenario }) =>
    peers.filter(({ id }, rank) => rank === 0 || id === "rabbitmq").map(({ id, title, value }) => ({
      load: scenario.title,
      note: `${figure.title}, to ${title}${
        scenario.keeping !== "kept" ? "" : id === "rabbitmq" ? " on disk" : " in memory"
      }`,
      ratio: leadOf(figure, ours, value) ?? 0
    }))
  ).filter(({ ratio }) => ratio > 0)
  const logarithms = bars.map(({ ratio }) => Math.log2(ratio))
  const [low, high] = [Math.min(-1, ...logarithms), Math.max(1, ...logarithms)]
  const xOf = (ratio: number) => Math.round(510 + 250 * (Math.log2(ratio) - low) / (high - low))
  const [axis, height] = [xOf(1), 76 + 40 * bars.length]
  const text = (x: number, y: number, classes: string, content: string) =>
    `<text x="${x}" y="${y}" class="${classes}">${content}</text>`
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="840" height="${height}" viewBox="0 0 840 ${height}">`,
    "<style>",
    "text { font-family: Helvetica, Arial, sans-serif; font-size: 14px; fill: #1f2328 } .page { fill: #fff }",
    ".note { font-size: 12px; fill: #59636e } .bold { font-weight: bold } .end { text-anchor: end }",
    ".ahead { fill: #2f81f7 } .behind { fill: #db6d28 }",
    "@media (prefers-color-scheme: dark) { .page { fill: #0d1117 } text { fill: #f0f6fc } .note { fill: #9198a1 } }",
    "</style>",
    `<rect class="page" width="840" height="${height}" rx="6"/>`,
    text(16, 26, "bold", "emqttd against the best peer, and the peer on disk"),
    text(16, 44, "note", "ratios on a logarithmic scale"),
    text(axis - 8, 44, "note end", "behind"),
    text(axis + 8, 44, "note", "ahead"),
    ...bars.flatMap(({ load, note, ratio }, index) => {
      const [x, y, isAhead] = [xOf(ratio), 78 + 40 * index, ratio >= 1]
      return [
        text(16, y, "", load),
        text(16, y + 15, "note", note),
        `<rect class="${isAhead ? "ahead" : "behind"}" x="${Math.min(x, axis)}" y="${y - 8}" width="${
          Math.abs(x - axis)
        }" height="20"/>`,
        text(isAhead ? x + 6 : x - 6, y + 7, isAhead ? "bold" : "bold end", ratioText(ratio))
      ]
    }),
    `<path d="M${axis} 32V${height - 12}" stroke="#818b98"/>`,
    "</svg>\n"
  ].join("\n")
}

/** Makes the report for the terminal: all figures with their bars, and the runs that do not count. */
export const terminalReport = (frame: Frame): string => {
  const own = (bar: Bar | undefined, figure: Figure): number | undefined => {
    const named = frame.scenarios.find(({ id }) => bar?.kind === "own" && bar.scenario === id)
    return named === undefined ? undefined : figureOf(frame, named, "emqttd", figure)
  }
  const rows = [
    ["", ...columns(frame), "bar", "met"],
    ...linesOf(frame).map(({ cells, figure, ours, peers, scenario }) => [
      `${scenario.id} ${figure.title}`,
      ...cells,
      barText(figure.bar, figure),
      verdict(isMet(figure.bar, figure, ours, peers[0]?.value, own(figure.bar, figure)))
    ])
  ].map((cells) => cells.map((cell) => cell.replaceAll("`", "")))
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  const aligned = rows.map((row) =>
    row.map((cell, column) => column === 0 ? cell.padEnd(widths[0] ?? 0) : cell.padStart(widths[column] ?? 0))
      .join("  ").trimEnd()
  )
  const failed = frame.rows.flatMap((row) => {
    const errors = errorsOf(row.result)
    return errors.length === 0
      ? []
      : [`not counted: ${row.scenario}, ${row.broker}, run ${row.run}: ${errors.join(", ")}`]
  })
  return [...aligned, ...failed].join("\n")
}
