// Collects the result of `emqttd import`: the converted settings, and notes on what was not converted or has another
// effect now. Plain code without I/O.
// Invariant: the settings are valid. A value that emqttd would refuse becomes a note.
import { Result } from "effect"
import { decodeSettings } from "../../config/decodeSettings.ts"
import { treeToToml } from "../../config/renderSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import { isTree, mergeTrees, type Path, type Tree, valueAt, withoutPaths } from "../../config/SettingsSource.ts"

/** A line of the other broker's settings. */
export interface ForeignLine {
  /** File and line number, as in "mosquitto.conf:12". */
  readonly location: string
  readonly text: string
}

interface Alternative {
  readonly path: string
  readonly value: unknown
  readonly line: ForeignLine
  readonly why: string
}

export class Conversion {
  #tree: Tree = {}
  readonly #title: string
  /** The text of each note, and its location. */
  readonly #notes = new Map<string, string>()
  readonly #alternatives: Array<Alternative> = []
  readonly #sources = new Map<string, ForeignLine>()
  readonly #listeners = new Set<string>()
  readonly #names = new Set<string>()

  /** `title` names the converted file. */
  constructor(title: string) {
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
    this.note(this.#sourceOf(path) ?? { location: this.#title, text: path }, why)
  }

  leaveOut(path: string, why: string): void {
    this.noteAbout(path, why)
    this.#tree = withoutPaths(this.#tree, [path.split(".")])
  }

  /** Offers a second value for a setting. It is used, with the note, only if emqttd then refuses less. */
  ifRefused(path: string, value: unknown, line: ForeignLine, why: string): void {
    this.#alternatives.push({ path, value, line, why })
  }

  /** Returns the text of a TOML file. */
  toToml(): string {
    this.validSettings()
    const notes = [...this.#notes].toSorted(([, a], [, b]) => a.localeCompare(b, "en", { numeric: true }))
    const lines = [
      `# Made by "emqttd import" from ${this.#title}.`,
      "# Try it with: emqttd check --config FILE",
      ...(notes.length === 0 ? [] : ["#", "# These lines were not converted, or have another effect now:"]),
      ...notes.map(([note]) => `#   ${note}`)
    ]
    // TOML allows no control characters in comments.
    return `${lines.map((line) => line.replace(/\p{Cc}/gu, " ")).join("\n")}\n\n${treeToToml(this.#tree)}`
  }

  /** Turns every value that emqttd refuses into a note. Undefined: a fault remains that no line has caused. */
  validSettings(): Settings | undefined {
    this.#tryAlternatives()
    for (;;) {
      const decoded = this.#decode()
      if (Result.isSuccess(decoded)) return decoded.success
      const paths = decoded.failure.flatMap(({ message, origin }) => {
        if (origin === undefined) return []
        this.noteAbout(origin, message)
        return [origin.split(".")]
      })
      if (paths.length === 0) return undefined
      // A message rule or a sink without one of its settings would write something else, or to another place.
      const wholes = paths.map((path) => path[0] === "message_rules" || path[0] === "sinks" ? path.slice(0, 2) : path)
      this.#tree = withoutPaths(this.#tree, wholes.filter(([table]) => table !== "bridges"))
      this.#removeFromBridges(paths.filter(([table]) => table === "bridges"))
      // A removed listener or access setting would fall back to its default, which may admit more clients than before.
      for (const path of paths) {
        const [table, name] = path
        if (table === "authorization") this.set("authorization.no_match", "deny")
        if (table !== "listeners") continue
        this.set(`listeners.${name}.enabled`, false)
        this.noteAbout(
          path.join("."),
          `listeners.${name} is disabled, because one of its settings is refused`
        )
      }
    }
  }

  #decode() {
    const originOf = (path: Path) => valueAt(this.#tree, path) === undefined ? undefined : path.join(".")
    return decodeSettings([{ tree: this.#tree, originOf }])
  }

  #tryAlternatives(): void {
    const countFaults = () => Result.match(this.#decode(), { onSuccess: () => 0, onFailure: ({ length }) => length })
    let faults = countFaults()
    for (const { line, path, value, why } of this.#alternatives.splice(0)) {
      if (faults === 0) return
      const before = this.#tree
      this.set(path, value)
      const left = countFaults()
      if (left < faults) this.note(line, why)
      else this.#tree = before
      faults = Math.min(faults, left)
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
        // A topic without a QoS gets the default QoS, which every peer accepts.
        topics[Number(index)] = field === "qos" && isTree(topic) ? withoutPaths(topic, [["qos"]]) : undefined
        lists.set(name, topics)
      }
    }
    for (const [name, topics] of lists) this.set(`bridges.${name}.topics`, topics.filter((one) => one !== undefined))
    this.#tree = withoutPaths(this.#tree, removed)
  }

  /** Returns the source line of a setting, or else the line of its table. */
  #sourceOf(path: string): ForeignLine | undefined {
    for (let at = path; at !== ""; at = at.slice(0, Math.max(0, at.lastIndexOf(".")))) {
      const source = this.#sources.get(at)
      if (source !== undefined) return source
    }
    return undefined
  }
}
