// Finds the clause tags in source files and in the titles of tests, and matches them with the statements of the
// standard. Plain code without I/O, used by build.ts.
// Invariant: every tag that names no statement ends up in `unknown`.

export interface Statement {
  readonly id: string
  readonly applies: "server" | "client" | "both"
  readonly text: string
  /**
   * Only for version 5. True if the 3.1.1 statement with the same number says the same, so that a plain tag names both.
   */
  readonly same?: boolean
  /** Why the statement does not apply to this broker. */
  readonly reason?: string
}

export interface Location {
  readonly file: string
  readonly line: number
}

export interface Proof extends Location {
  readonly title: string
}

export interface TaggedLocation {
  readonly tag: string
  readonly location: Location
}

export interface TaggedProof {
  readonly tag: string
  readonly proof: Proof
}

const tagPattern = /\[(MQTT(?:5|31)?-[\d.]+(?:-\d+)?)\]/g

// Matches the first argument of a call if it is a text that begins with a tag: it("[…] …"), it.each(both)(`[…] …`),
// describe('[…] …').
const titlePattern = /\(\s*(["'`])(\[MQTT(?:5|31)?-(?:\\.|(?!\1)[^\\])*)\1/g

const lineOf = (text: string, index: number): number => {
  let line = 1
  for (let at = text.indexOf("\n"); at !== -1 && at < index; at = text.indexOf("\n", at + 1)) line++
  return line
}

/** Finds all tags in a source file. Equal tags on one line count once. */
export const scanSource = (file: string, text: string): Array<TaggedLocation> => {
  const found: Array<TaggedLocation> = []
  text.split("\n").forEach((line, index) => {
    for (const tag of new Set(Array.from(line.matchAll(tagPattern), (match) => match[1] ?? ""))) {
      found.push({ tag, location: { file, line: index + 1 } })
    }
  })
  return found
}

/**
 * Finds the tags at the beginning of each test title, and returns them with the rest of the title. Later tags in a
 * title do not count.
 */
export const scanTest = (file: string, text: string): Array<TaggedProof> => {
  const found: Array<TaggedProof> = []
  for (const match of text.matchAll(titlePattern)) {
    const literal = match[2] ?? ""
    const head = /^(?:\[MQTT(?:5|31)?-[\d.]+(?:-\d+)?\]\s*)+/.exec(literal)?.[0] ?? ""
    const title = literal.slice(head.length)
      .replace(/\$\{[^}]*\}|%[sidj]/g, "…").replace(/\\(.)/g, "$1").replace(/ · (?:MQTT |v)?…$/, "").trim()
    const line = lineOf(text, match.index)
    for (const tag of head.matchAll(tagPattern)) found.push({ tag: tag[1] ?? "", proof: { file, line, title } })
  }
  return found
}

export interface Row {
  readonly statement: Statement
  readonly locations: Array<Location>
  readonly proofs: Array<Proof>
}

/**
 * Skips a line that is already in the list, because a line can name a statement with both a plain tag and a tag for its
 * version.
 */
const pushNew = <A extends Location>(list: Array<A>, location: A): void => {
  if (!list.some(({ file, line }) => file === location.file && line === location.line)) list.push(location)
}

/**
 * The statements with the code and tests that name them. A plain tag such as MQTT-3.1.0-1 names the statement of 3.1.1.
 * It also names the statement of version 5 if that says the same, or if 3.1.1 has no such number. Tags with MQTT5- or
 * MQTT31- name only the statement of their version.
 */
export class Conformance {
  readonly rows = new Map<string, Row>()
  readonly unknown: Array<string> = []

  constructor(statements: Iterable<Statement>) {
    for (const statement of statements) this.rows.set(statement.id, { statement, locations: [], proofs: [] })
  }

  named(tag: string): Array<Row> {
    const rows = [this.rows.get(tag)]
    if (tag.startsWith("MQTT-")) {
      const five = this.rows.get(`MQTT5-${tag.slice(5)}`)
      if (five !== undefined && (five.statement.same === true || rows[0] === undefined)) rows.push(five)
    }
    return rows.filter((row) => row !== undefined)
  }

  addLocations(tagged: ReadonlyArray<TaggedLocation>): void {
    for (const { location, tag } of tagged) this.#add(tag, location, (row) => pushNew(row.locations, location))
  }

  addProofs(tagged: ReadonlyArray<TaggedProof>): void {
    for (const { proof, tag } of tagged) this.#add(tag, proof, (row) => pushNew(row.proofs, proof))
  }

  /** Returns one line for each unknown tag and each statement without code or test. */
  gaps(): Array<string> {
    const gaps = [...this.unknown]
    for (const { locations, proofs, statement } of this.rows.values()) {
      if (statement.reason !== undefined) continue
      if (locations.length === 0) gaps.push(`[${statement.id}] has no line in src: ${statement.text}`)
      if (proofs.length === 0) gaps.push(`[${statement.id}] has no test: ${statement.text}`)
    }
    return gaps
  }

  #add(tag: string, location: Location, add: (row: Row) => void): void {
    const rows = this.named(tag)
    if (rows.length === 0) this.unknown.push(`${location.file}:${location.line} [${tag}] names no statement`)
    rows.forEach(add)
  }
}
