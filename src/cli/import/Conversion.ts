// Collects the result of `emqttd import`: the converted settings, and notes on lines that were not converted. Plain
// code without I/O.
// Invariant: the settings are valid. A value that emqttd would refuse becomes a note.
import { Result } from "effect"
import { decodeSettings } from "../../config/decodeSettings.ts"
import { treeToToml } from "../../config/renderSettings.ts"
import { isTree, mergeTrees, type Path, type Tree, valueAt, withoutPaths } from "../../config/SettingsSource.ts"

/** A line of the other broker's settings. */
export interface ForeignLine {
  /** File and line number, as in "mosquitto.conf:12". */
  readonly location: string
  readonly text: string
}

interface Note extends ForeignLine {
  readonly why: string
}

export class Conversion {
  #tree: Tree = {}
  readonly #notes: Array<Note> = []
  readonly #sources = new Map<string, ForeignLine>()
  readonly #listeners = new Set<string>()
  readonly #bridges = new Set<string>()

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

  /** Returns a valid name for a new bridge. It is as close as possible to the given name. */
  bridgeName(given: string): string {
    const valid = given.replace(/[^A-Za-z0-9_-]+/g, "-").slice(0, 60) || "bridge"
    for (let number = 1;; number++) {
      const name = number === 1 ? valid : `${valid}-${number}`
      if (this.#bridges.has(name.toLowerCase())) continue
      this.#bridges.add(name.toLowerCase())
      return name
    }
  }

  /** Disables the listener `tcp` if no line asked for it. By default, emqttd opens it. */
  closeDefaultListener(): void {
    if (!this.#listeners.has("tcp")) this.set("listeners.tcp.enabled", false)
  }

  note({ location, text }: ForeignLine, why: string): void {
    this.#notes.push({ location, text, why })
  }

  /** Returns the text of a TOML file. `title` names the converted file. */
  toToml(title: string): string {
    this.#removeFaults(title)
    const lines = [
      `# Made by "emqttd import" from ${title}.`,
      "# Try it with: emqttd check --config FILE",
      ...(this.#notes.length === 0 ? [] : ["#", "# These lines were not converted:"]),
      ...this.#notes.map(({ location, text, why }) => `#   ${location}: ${text}  (${why})`)
    ]
    // TOML allows no control characters in comments.
    return `${lines.map((line) => line.replace(/\p{Cc}/gu, " ")).join("\n")}\n\n${treeToToml(this.#tree)}`
  }

  #removeFaults(title: string): void {
    for (;;) {
      const originOf = (path: ReadonlyArray<string>) =>
        valueAt(this.#tree, path) === undefined ? undefined : path.join(".")
      const decoded = decodeSettings([{ tree: this.#tree, originOf }])
      if (Result.isSuccess(decoded)) return
      const paths = decoded.failure.flatMap(({ message, origin }) => {
        if (origin === undefined) return []
        this.note(this.#sourceOf(origin) ?? { location: title, text: origin }, message)
        return [origin.split(".")]
      })
      if (paths.length === 0) return
      this.#tree = withoutPaths(this.#tree, paths.filter(([table]) => table !== "bridges"))
      this.#removeFromBridges(paths.filter(([table]) => table === "bridges"))
      // A removed listener or access setting would fall back to its default, which may admit more clients than before.
      for (const [table, name] of paths) {
        if (table === "listeners") this.set(`listeners.${name}.enabled`, false)
        if (table === "authorization") this.set("authorization.no_match", "deny")
      }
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
