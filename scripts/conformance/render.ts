// Makes the summary in docs/reference/conformance.md, and the statements in dist/conformance.md: a table for each version
// of MQTT in the order of the standard's chapters. Used by build.ts.
// Invariant: every row has four cells, and none is empty.

import type { Results } from "./runPairs.ts"
import type { Conformance, Location, Proof, Row } from "./scan.ts"
import { tolerances } from "./tolerances.ts"

export interface Version {
  readonly name: string
  readonly source: string
  readonly prefix: string
}

export const versions: ReadonlyArray<Version> = [
  { name: "MQTT 5.0", prefix: "MQTT5-", source: "OASIS Standard, 7 March 2019, Appendix B" },
  { name: "MQTT 3.1.1", prefix: "MQTT-", source: "OASIS Standard, 29 October 2014, Appendix B" },
  {
    name: "MQTT 3.1",
    prefix: "MQTT31-",
    source: "IBM and Eurotech, 2010. It does not number its statements, so the table lists the differences from 3.1.1"
  }
]

const chapters: Readonly<Record<string, string>> = {
  "1": "1 Data representation",
  "2": "2 Control packet format",
  "3.1": "3.1 CONNECT",
  "3.2": "3.2 CONNACK",
  "3.3": "3.3 PUBLISH",
  "3.4": "3.4 PUBACK",
  "3.5": "3.5 PUBREC",
  "3.6": "3.6 PUBREL",
  "3.7": "3.7 PUBCOMP",
  "3.8": "3.8 SUBSCRIBE",
  "3.9": "3.9 SUBACK",
  "3.10": "3.10 UNSUBSCRIBE",
  "3.11": "3.11 UNSUBACK",
  "3.12": "3.12 PINGREQ",
  "3.14": "3.14 DISCONNECT",
  "3.15": "3.15 AUTH",
  "4": "4 Operational behaviour",
  "6": "6 WebSocket",
  "7": "7 Conformance"
}

const chapterOf = (number: string): string => {
  const [first = "", second = ""] = number.split(".")
  return chapters[`${first}.${second}`] ?? chapters[first] ?? "Peculiarities"
}

const numberOf = (row: Row): string => row.statement.id.replace(/^MQTT\d*-/, "")
const escaped = (text: string): string =>
  text.replace(/\|/g, "\\|").replace(/</g, "&lt;").replace(/\[/g, "\\[").replace(/\*/g, "\\*").replace(/\$/g, "&#36;")
const link = (text: string, location: Location): string => `[${escaped(text)}](../${location.file}#L${location.line})`
const shortFile = (file: string): string => file.replace(/^(?:src|test)\//, "")

/** Shows the first `most` links, and the number of the others. */
const cell = (links: ReadonlyArray<string>, most: number): string =>
  links.length === 0
    ? "**missing**"
    : links.slice(0, most).join("<br>") + (links.length > most ? `<br>and ${links.length - most} more` : "")

const locations = (found: ReadonlyArray<Location>): string =>
  cell(found.map((location) => link(`${shortFile(location.file)}:${location.line}`, location)), 3)

const proofs = (found: ReadonlyArray<Proof>): string =>
  cell(
    found.map((proof) =>
      `${
        link(shortFile(proof.file).replace(/^product\/|(\.(long|release|deno|deno-release))*\.test\.ts$/g, ""), proof)
      } › ${escaped(proof.title)}`
    ),
    2
  )

const tableOf = (rows: ReadonlyArray<Row>): string =>
  [
    "| number | statement | enforced at | proved by |",
    "| --- | --- | --- | --- |",
    ...rows.map((row) => {
      const { statement } = row
      const evidence = statement.reason !== undefined
        ? `does not apply | ${escaped(statement.reason)}`
        : `${locations(row.locations)} | ${proofs(row.proofs)}`
      return `| ${numberOf(row)} | ${escaped(statement.text)} | ${evidence} |`
    })
  ].join("\n")

const proven = (row: Row): boolean => row.locations.length > 0 && row.proofs.length > 0
const applies = (row: Row): boolean => row.statement.reason === undefined

const resultsTable = (results: Results): ReadonlyArray<string> => {
  const row = (cells: ReadonlyArray<string>) => `| ${cells.join(" | ")} |`
  const transports = Object.keys(Object.values(results)[0] ?? {})
  return [
    row(["runtime", ...transports]),
    row(["---", ...transports.map(() => "---")]),
    ...Object.entries(results).map(([runtime, tallies]) =>
      row([runtime, ...Object.values(tallies).map(({ failed, passed }) => `${passed} passed, ${failed} failed`)])
    )
  ]
}

export const render = (conformance: Conformance, results: Results): { summary: string; statements: string } => {
  const sections = versions.map((version) => ({
    version,
    rows: Array.from(conformance.rows.values()).filter((row) => row.statement.id.startsWith(version.prefix))
  }))
  const summary = sections.map(({ rows, version }) => {
    const due = rows.filter(applies)
    const tests = new Set(rows.flatMap((row) => row.proofs.map((proof) => `${proof.file}:${proof.line}`))).size
    return `| ${version.name} | ${rows.length} | ${due.length} | ${due.filter(proven).length} | ${
      rows.length - due.length
    } | ${tests} |`
  })
  const bodies = sections.map(({ rows, version }) => {
    const groups = new Map<string, Array<Row>>()
    for (const row of rows) {
      const chapter = chapterOf(numberOf(row))
      const group = groups.get(chapter)
      if (group === undefined) groups.set(chapter, [row])
      else group.push(row)
    }
    const parts = Array.from(
      groups,
      ([chapter, group]) => groups.size === 1 ? tableOf(group) : `### ${chapter}\n\n${tableOf(group)}`
    )
    return `## ${version.name}\n\nSource: ${version.source}.\n\n${parts.join("\n\n")}`
  })
  const page = [
    "# Conformance",
    "",
    "Each normative statement of the MQTT standards that applies to a broker has a line of code that enforces it, and a test that proves it. `make check` fails otherwise.",
    "",
    "| version | statements | apply | enforced and proved | do not apply | tests |",
    "| --- | --: | --: | --: | --: | --: |",
    ...summary,
    "",
    "`make conformance` runs the tests in `test/product/conformance` over [each transport](../internals/testing.md#other-transports) on both runtimes,",
    "and writes this page. It also writes `dist/conformance.md`, which lists each statement with its code and its tests, or the reason why it does not apply.",
    "",
    ...resultsTable(results),
    "",
    "## Deliberate tolerances",
    "",
    "Common client libraries break some statements. The broker tolerates that where a strict response would lose a message or lock the client out.",
    "",
    "| statement | the client | the broker | strict behaviour |",
    "| --- | --- | --- | --- |",
    ...tolerances.map(({ broker, clause, client, strict }) => `| ${clause} | ${client} | ${broker} | ${strict} |`),
    ""
  ]
  const preface = "The statements are short summaries, and the text of the standard is binding. " +
    "The numbers are those of the standards. MQTT 5.0 has no statement 2.2.1-1."
  return { summary: page.join("\n"), statements: `${["# Normative statements", preface, ...bodies].join("\n\n")}\n` }
}
