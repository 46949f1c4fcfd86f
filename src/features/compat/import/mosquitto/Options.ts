// The lines of one section of mosquitto.conf, and their values as Mosquitto reads them. Plain code without I/O.
// `noteRest` names every line that nobody has asked for, unless emqttd behaves as that line says.
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { isKept, noteFor, rowOf } from "./keys.ts"

/** A line of the form `option value`. */
export interface MosquittoLine extends ForeignLine {
  readonly option: string
  readonly value: string
  /** A section of a listener or bridge ends with its file. */
  readonly file: string
}

/** `file` is the name that notes refer to. Only lines that begin with "#" are comments. */
export const mosquittoLines = (file: string, text: string): ReadonlyArray<MosquittoLine> =>
  text.split("\n").flatMap((raw, index) => {
    const line = raw.trim()
    const [, option = "", value = ""] = /^(\S+)\s*(.*)$/s.exec(line) ?? []
    return option === "" || line.startsWith("#")
      ? []
      : [{ location: `${file}:${index + 1}`, text: line, option, value, file }]
  })

/** The words of a value. A word that begins with "#" begins a comment. */
export const wordsOf = (value: string): ReadonlyArray<string> => {
  const words = value.split(/\s+/).filter((word) => word !== "")
  const comment = words.findIndex((word) => word.startsWith("#"))
  return comment === -1 ? words : words.slice(0, comment)
}

/** Mosquitto ignores what follows a boolean, a number or a keyword. */
export const wordOf = (line: MosquittoLine | undefined): string | undefined => line && (wordsOf(line.value)[0] ?? "")

export interface Range {
  readonly least: number
  readonly most: number
}

export interface Whole {
  readonly value: number
  readonly line: MosquittoLine
}

export class Options {
  readonly lines: Array<MosquittoLine> = []
  readonly #to: Conversion
  readonly #asked = new Set<string>()

  constructor(to: Conversion) {
    this.#to = to
  }

  /** The caller converts these lines or names them. `names` are the spellings of one option. */
  all(...names: ReadonlyArray<string>): ReadonlyArray<MosquittoLine> {
    for (const name of names) this.#asked.add(name)
    return this.lines.filter(({ option }) => names.includes(option))
  }

  last(...names: ReadonlyArray<string>): MosquittoLine | undefined {
    return this.all(...names).at(-1)
  }

  /** Like `last`, but `noteRest` still names the line. */
  peek(name: string): MosquittoLine | undefined {
    return this.lines.findLast(({ option }) => option === name)
  }

  /** Undefined if the option is absent. `cautious` is the result for an invalid value, which is named. */
  flag(name: string, cautious: boolean): boolean | undefined {
    const line = this.last(name)
    if (line === undefined) return undefined
    const word = wordOf(line) ?? ""
    if (/^(?:true|false|1|0)$/.test(word)) return word === "true" || word === "1"
    this.#to.note(line, `expected true or false; the import takes ${cautious}`)
    return cautious
  }

  /** Undefined if the option is absent, or has another word, which is named. */
  choice<const A extends string>(name: string, words: ReadonlyArray<A>): A | undefined {
    const line = this.last(name)
    const word = words.find((one) => one === wordOf(line))
    if (line !== undefined && word === undefined) this.#to.note(line, `expected one of ${words.join(", ")}`)
    return word
  }

  /** Undefined if the option is absent, or is not a number, which is named. */
  whole(...names: ReadonlyArray<string>): Whole | undefined {
    const line = this.last(...names)
    if (line === undefined) return undefined
    const word = wordOf(line) ?? ""
    if (!/^(?:[+-]?\d+|0x[\da-f]+)$/i.test(word)) {
      this.#to.note(line, "expected a whole number")
      return undefined
    }
    if (/^0\d*[1-9]\d|^0+[89]/.test(word)) this.#to.note(line, "the import reads it as decimal, like Mosquitto 2.0")
    return { value: Number(word), line }
  }

  /** Returns the nearest value that emqttd accepts, and names a change. */
  within({ line, value }: Whole, { least, most }: Range): number {
    if (value < least) this.#to.note(line, `the import takes ${least}, the lowest value that emqttd accepts`)
    if (value > most) this.#to.note(line, `the import takes ${most}, the highest value that emqttd accepts`)
    return Math.min(most, Math.max(least, value))
  }

  /** The first line whose protection emqttd cannot give. */
  get lostProtection(): MosquittoLine | undefined {
    return this.lines.find((line) =>
      rowOf(line.option)?.closes !== undefined && !isKept(line.option, wordOf(line) ?? "")
    )
  }

  noteRest(): void {
    for (const line of this.lines) {
      if (!this.#asked.has(line.option) && !isKept(line.option, wordOf(line) ?? "")) this.#to.note(...noteFor(line))
    }
  }
}
