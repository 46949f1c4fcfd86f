// Collects the result of `emqttd import`: the converted settings, and notes on what was not converted or has another
// effect now. The import fails closed. Plain code without I/O.
// Invariants: the settings are valid, because a value that emqttd would refuse becomes a note. A closed gate stays
// closed, whatever a converter sets before or afterwards.
import { Result } from "effect"
import { formatDuration, parseDuration, parseSize } from "../../../base/std/Quantity.ts"
import type { Catalog } from "../../../config/Catalog.ts"
import { decodeSettings, formatError } from "../../../config/decodeSettings.ts"
import { treeToToml } from "../../../config/renderSettings.ts"
import type { Settings } from "../../../config/Settings.ts"
import { isTree, mergeTrees, type Path, type Tree, valueAt, withoutPaths } from "../../../config/SettingsSource.ts"
import { sectionOf } from "../../../config/stored/keys.ts"

/** A line of the other broker's settings. */
export interface ForeignLine {
  /** File and line number, as in "mosquitto.conf:12". */
  readonly location: string
  readonly text: string
}

/** An import can close these: one listener or all of them, the login, and the access rules. */
export type Gate = "listeners" | `listeners.${string}` | "authentication" | "authorization"

const effects = new Map<Gate, string>([
  ["listeners", "all listeners are disabled"],
  ["authentication", "no client can connect"],
  ["authorization", "every topic is denied"]
])

const effectOf = (gate: Gate): string => effects.get(gate) ?? `${gate} is disabled`

/** Returns the gate that would be wider with the default of this setting. */
const gateOf = ([table = "", name]: Path): Gate | undefined =>
  table === "listeners"
    ? `listeners.${name}`
    : table === "authorization"
    ? table
    : /^(?:auth|access)/.test(table)
    ? "authentication"
    : undefined

/**
 * Fits a limit into the range that our setting declares. Infinity means "no limit". Returns the value itself if it fits
 * or is no amount.
 */
const nearestValue = (catalog: Catalog, path: string, value: unknown): unknown => {
  const keys = path.replace(/^zones\.[^.]+\./, "").split(".")
  const fields = sectionOf(catalog, keys.join("."))?.fields ?? {}
  const codec = Object.values(fields).find(({ key }) => key === keys.at(-1))?.codec
  if (codec?.shape.kind !== "number") return value
  const { also, maximum, minimum, unit } = codec.shape
  const parse = unit === "milliseconds" ? parseDuration : unit === "bytes" ? parseSize : Number
  const amount = typeof value === "number" ? value : parse(String(value)) ?? Number.NaN
  const written = (bound: number) => unit === "milliseconds" ? formatDuration(bound) : bound
  if (amount > maximum) return also === "never" ? also : written(maximum)
  return amount < minimum && !(amount === 0 && also === "0s") ? written(minimum) : value
}

/** Without one of its settings, such a table would write something else, or to another place. */
const tablesThatWrite: ReadonlySet<unknown> = new Set(["message_rules", "sinks", "kafka_sources"])

interface Alternative {
  readonly path: string
  readonly value: unknown
  readonly line: ForeignLine
  readonly why: string
}

export class Conversion {
  #tree: Tree = {}
  readonly #catalog: Catalog
  readonly #title: string
  /** The text of each note, and its location. */
  readonly #notes = new Map<string, string>()
  /** The reasons for each closed gate, each with its lines. */
  readonly #closed = new Map<Gate, Map<string, ReadonlyArray<ForeignLine>>>()
  readonly #alternatives: Array<Alternative> = []
  readonly #sources = new Map<string, ForeignLine>()
  readonly #listeners = new Set<string>()
  readonly #names = new Set<string>()

  /** `title` names the converted file. */
  constructor(catalog: Catalog, title: string) {
    this.#catalog = catalog
    this.#title = title
  }

  get(path: string): unknown {
    return valueAt(this.#tree, path.split("."))
  }

  /**
   * `path` is a settings key, such as "session.max_inflight". `source` is the line that it was converted from, if there
   * is one.
   */
  set(path: string, value: unknown, source?: ForeignLine): void {
    const keys = path.split(".")
    this.#tree = mergeTrees(this.#tree, keys.reduceRight<unknown>((below, key) => ({ [key]: below }), value) as Tree)
    if (source !== undefined) this.source(path, source)
  }

  /** Like `set`, but an amount beyond the range of the setting becomes the nearest one. Infinity means "no limit". */
  setNearest(path: string, value: unknown, source: ForeignLine): void {
    const nearest = nearestValue(this.#catalog, path, value)
    if (!Object.is(nearest, value) && value !== Infinity) {
      this.note(source, `the import takes ${nearest}, the nearest value that ${path} accepts`)
    }
    this.set(path, nearest, source)
  }

  /** Call it for every line whose protection is not converted. `why` says what to do. */
  close(gate: Gate, line: ForeignLine, why: string): void {
    const reasons = this.#closed.get(gate) ?? new Map<string, ReadonlyArray<ForeignLine>>()
    this.#closed.set(gate, reasons.set(why, [...reasons.get(why) ?? [], line]))
  }

  /** Remembers the source line of a setting or of a list entry, such as "bridges.cloud.topics.0". */
  source(path: string, line: ForeignLine): void {
    this.#sources.set(path, line)
  }

  /** Returns a name for a new listener: its type, and a number if that name is in use. */
  listenerName(type: string): string {
    for (let number = 1;; number++) {
      const name = number === 1 ? type : `${type}-${number}`
      if (this.#listeners.has(name)) continue
      this.#listeners.add(name)
      if (name !== type) this.set(`listeners.${name}.type`, type)
      return name
    }
  }

  /** Returns a valid name that is new among those of its kind, such as "bridges". It is close to the given name. */
  tableName(kind: string, given: string): string {
    const valid = given.replace(/[^A-Za-z0-9_-]+/g, "-").slice(0, 56) || "unnamed"
    for (let number = 1;; number++) {
      const name = number === 1 ? valid : `${valid}-${number}`
      const key = `${kind}.${name.toLowerCase()}`
      if (this.#names.has(key)) continue
      this.#names.add(key)
      return name
    }
  }

  /** Disables the listener `tcp` if no line asked for it. By default, emqttd opens it. */
  closeDefaultListener(): void {
    if (!this.#listeners.has("tcp")) this.set("listeners.tcp.enabled", false)
  }

  /** `text` must not contain a secret. */
  note({ location, text }: ForeignLine, why: string): void {
    this.#notes.set(`${location}: ${text}  (${why})`, location)
  }

  /** Stands for an option that the file lacks. */
  absent(option: string): ForeignLine {
    return { location: this.#title, text: `without ${option}` }
  }

  /** Makes a note at the line from which this setting was converted. */
  noteAbout(path: string, why: string): void {
    this.note(this.lineOf(path), why)
  }

  leaveOut(path: string, why: string): void {
    this.noteAbout(path, why)
    this.#tree = withoutPaths(this.#tree, [path.split(".")])
  }

  /** Offers a second value for a setting. It is used, with the note, only if emqttd then refuses less. */
  ifRefused(path: string, value: unknown, line: ForeignLine, why: string): void {
    this.#alternatives.push({ path, value, line, why })
  }

  /** One line for each closed gate. */
  get closed(): ReadonlyArray<string> {
    return [...this.#closed.keys()].map(effectOf)
  }

  /** Each line that has closed a gate. */
  get closures(): ReadonlyArray<{ readonly gate: Gate; readonly line: ForeignLine; readonly why: string }> {
    return [...this.#closed].flatMap(([gate, reasons]) =>
      [...reasons].flatMap(([why, lines]) => lines.map((line) => ({ gate, line, why })))
    )
  }

  /** The notes in the order of their lines. Each text begins with its location. */
  get notes(): ReadonlyArray<ForeignLine> {
    return [...this.#notes].map(([text, location]) => ({ location, text }))
      .toSorted((a, b) => a.location.localeCompare(b.location, "en", { numeric: true }))
  }

  /** Returns the text of a TOML file. */
  toToml(): string {
    this.validSettings()
    const { notes } = this
    const closed = [...this.#closed].flatMap(([gate, reasons]) =>
      [...reasons].map(([why, causes]) => {
        const [first, ...more] = new Set(causes.map(({ location, text }) => `${location}: ${text}`))
        return `#   ${first}${more.length === 0 ? "" : `, and ${more.length} more`}  (${effectOf(gate)}: ${why})`
      })
    )
    const lines = [
      `# Made by "emqttd import" from ${this.#title}.`,
      "# Try it with: emqttd check --config FILE",
      ...(closed.length === 0
        ? []
        : ["#", "# CLOSED. Resolve these lines and import again, or complete the settings below:", ...closed]),
      ...(notes.length === 0 ? [] : ["#", "# These lines were not converted, or have another effect now:"]),
      ...notes.map(({ text }) => `#   ${text}`)
    ]
    // TOML allows no control characters in comments.
    return `${lines.map((line) => line.replace(/\p{Cc}/gu, " ")).join("\n")}\n\n${treeToToml(this.#tree)}`
  }

  /** Turns every value that emqttd refuses into a note. */
  validSettings(): Settings {
    this.#tryAlternatives()
    for (let before = "";;) {
      const decoded = this.#decode()
      if (Result.isSuccess(decoded)) return decoded.success
      const closedBefore = new Set(this.#closed.keys())
      const state = JSON.stringify([this.#tree, closedBefore.size])
      if (state === before) throw new Error(`The import has made invalid settings: ${decoded.failure.map(formatError)}`)
      before = state
      const paths = decoded.failure.flatMap(({ message, path, origin = path }) => {
        const gate = gateOf(origin.split("."))
        if (gate === undefined) this.noteAbout(origin, message)
        else this.close(gate, this.lineOf(origin), `${path}: ${message}`)
        // A disabled listener may lack settings, so it keeps those that it has.
        return gate === undefined || closedBefore.has(gate) ? [origin.split(".")] : []
      })
      const wholes = paths.map((path) => tablesThatWrite.has(path[0]) ? path.slice(0, 2) : path)
      this.#tree = withoutPaths(this.#tree, wholes.filter(([table]) => table !== "bridges"))
      this.#removeFromBridges(paths.filter(([table]) => table === "bridges"))
      if (paths.some(([table]) => table === "http")) this.set("http.enabled", false)
    }
  }

  #closeGates(): void {
    const listeners = [...new Set(["tcp", ...this.#listeners])]
    for (const name of listeners) {
      if (this.#closed.has("listeners") || this.#closed.has(`listeners.${name}`)) {
        this.set(`listeners.${name}.enabled`, false)
      }
    }
    if (this.#closed.has("authentication")) {
      // Only the default authenticator is left, which is "anonymous".
      this.#tree = withoutPaths(this.#tree, [
        ["authentication", "links"],
        ...listeners.map((name) => ["listeners", name, "authentication"])
      ])
      this.set("access.anonymous", "nowhere")
    }
    // Users may publish over HTTP as clients of the listener `tcp`, even if that is disabled.
    const haveUsers = String(this.get("authentication.links") ?? "anonymous") !== "anonymous"
    if (haveUsers && this.get("listeners.tcp.enabled") === false) this.set("http.users_of", "")
    if (this.#closed.has("authorization")) this.set("authorization", { no_match: "deny", sources: [] })
  }

  #decode() {
    this.#closeGates()
    const originOf = (path: Path) => valueAt(this.#tree, path) === undefined ? undefined : path.join(".")
    return decodeSettings(this.#catalog, [{ tree: this.#tree, originOf }])
  }

  #tryAlternatives(): void {
    if (this.#alternatives.length === 0) return
    const countErrors = () => Result.match(this.#decode(), { onSuccess: () => 0, onFailure: ({ length }) => length })
    let errors = countErrors()
    for (const { line, path, value, why } of this.#alternatives.splice(0)) {
      if (errors === 0) return
      const before = this.#tree
      this.set(path, value)
      const left = countErrors()
      if (left < errors) this.note(line, why)
      else this.#tree = before
      errors = Math.min(errors, left)
    }
  }

  /**
   * Removes topics that emqttd refuses, and bridges without an address or topics. If another setting of a bridge is
   * removed, that bridge does not connect automatically.
   */
  #removeFromBridges(paths: ReadonlyArray<Path>): void {
    const removed: Array<Path> = []
    const lists = new Map<string, Array<unknown>>()
    for (const path of paths) {
      const [table = "", name = "", key, index, field] = path
      if (key === undefined || key === "addresses" || (key === "topics" && index === undefined)) {
        removed.push([table, name])
      } else if (key !== "topics") {
        removed.push(path)
        this.set(`${table}.${name}.start`, "manual")
        this.noteAbout(`${table}.${name}`, `the bridge lacks a setting, so it has start = "manual"`)
      } else {
        const given = valueAt(this.#tree, [table, name, key])
        const topics = lists.get(name) ?? (Array.isArray(given) ? [...given] : [])
        const topic = topics[Number(index)]
        // A topic without a QoS gets the default QoS, which every remote broker accepts.
        topics[Number(index)] = field === "qos" && isTree(topic) ? withoutPaths(topic, [["qos"]]) : undefined
        lists.set(name, topics)
      }
    }
    for (const [name, topics] of lists) this.set(`bridges.${name}.topics`, topics.filter((one) => one !== undefined))
    this.#tree = withoutPaths(this.#tree, removed)
  }

  /** Returns the source line of a setting, or else the line of its table. */
  lineOf(path: string): ForeignLine {
    for (let at = path; at !== ""; at = at.slice(0, Math.max(0, at.lastIndexOf(".")))) {
      const source = this.#sources.get(at)
      if (source !== undefined) return source
    }
    return { location: this.#title, text: path }
  }
}
