// Reads the options after `emqttd pub`, `sub` or `bench`. Effect's command line cannot read them: a message may begin
// with "-", `-D` has three or four values, and `-h` and `-p` have another meaning elsewhere in emqttd. Wrong usage
// throws a UsageError with a message that says what to do.
import { nearest } from "../../config/suggest.ts"
import { bytesOfArgument } from "../exactArguments.ts"
import type { ClientOption, ClientOptions } from "./options.ts"

export class UsageError extends Error {}

/** For a value that MQTT sends as bytes. `option` names it in the error. */
export const asBytes = (option: string, word: string): Buffer => {
  const bytes = bytesOfArgument(word)
  if (bytes !== undefined) return bytes
  throw new UsageError(`${option}: this system changes an argument that is not UTF-8. Send a file with -f`)
}

export const asText = (option: string, word: string): string => {
  if (word.isWellFormed()) return word
  throw new UsageError(`${option}: the value is not UTF-8`)
}

/** Options of the mosquitto clients that emqttd does not have. */
const notHere = new Set([
  "-A",
  "-S",
  "--ciphers",
  "--keyform",
  "--proxy",
  "--psk",
  "--psk-identity",
  "--tls-alpn",
  "--tls-engine",
  "--tls-engine-kpass-sha1"
])

const unknown = (word: string, names: Iterable<string>): UsageError => {
  if (notHere.has(word)) {
    return new UsageError(`${word} is an option of the mosquitto clients that emqttd does not have`)
  }
  const near = word.startsWith("--") ? nearest(word, [...names].filter((name) => name.startsWith("--"))) : undefined
  const kind = word.startsWith("-") ? "unknown option" : "unexpected argument"
  return new UsageError(`${kind} ${word}${near === undefined ? "" : `; did you mean ${near}?`}`)
}

/** `-D` has three values, and four for a user property. */
const valuesOf = ({ value = "" }: ClientOption, words: ReadonlyArray<string>): number =>
  value === "" ? 0 : value === "PACKET NAME VALUE" ? (words[1] === "user-property" ? 4 : 3) : 1

export class ClientArguments<Name extends string> {
  private readonly options: ClientOptions
  private readonly found = new Map<string, Array<ReadonlyArray<string>>>()

  /** Throws a UsageError. */
  constructor(options: ClientOptions, words: ReadonlyArray<string>) {
    this.options = options
    const byName = new Map(
      Object.entries(options).flatMap(([key, option]) => option.names.map((name) => [name, { key, option }] as const))
    )
    for (let at = 0; at < words.length;) {
      const word = words[at++] ?? ""
      // --host=example is the same as --host example.
      const [, long = "", attached] = /^(--[^=]+)=(.*)$/s.exec(word) ?? []
      const used = byName.get(attached === undefined ? word : long)
      if (used === undefined) throw unknown(attached === undefined ? word : long, byName.keys())
      const { key, option } = used
      const rest = attached === undefined ? words.slice(at) : [attached]
      const count = valuesOf(option, rest)
      if (count === 0 && attached !== undefined) throw new UsageError(`${long} has no value`)
      if (rest.length < count) throw new UsageError(`${word} needs a value: ${word} ${option.value}`)
      if (attached === undefined) at += count
      this.found.set(key, [...this.found.get(key) ?? [], rest.slice(0, count)])
    }
  }

  has(name: Name): boolean {
    return this.found.has(name)
  }

  /** If the option is repeated, the last one counts. */
  text(name: Name): string | undefined {
    return this.all(name).at(-1)
  }

  /** The value as it was given, also if it is not UTF-8. */
  bytes(name: Name): Buffer | undefined {
    const word = this.found.get(name)?.at(-1)?.[0]
    return word === undefined ? undefined : asBytes(this.nameOf(name), word)
  }

  all(name: Name): ReadonlyArray<string> {
    return (this.found.get(name) ?? []).map(([value = ""]) => asText(this.nameOf(name), value))
  }

  /** For an option with several values, returns one group of values for each use. */
  groups(name: Name): ReadonlyArray<ReadonlyArray<string>> {
    return this.found.get(name) ?? []
  }

  integer(name: Name, least: number, most: number): number | undefined {
    return this.parsed(name, least, most, /^-?\d{1,12}$/, "a whole number")
  }

  decimal(name: Name, least: number, most: number): number | undefined {
    return this.parsed(name, least, most, /^\d{1,12}(?:\.\d*)?$|^\.\d+$/, "a number")
  }

  qos(name: Name): 0 | 1 | 2 {
    const text = this.text(name) ?? "0"
    if (text === "0") return 0
    if (text === "1") return 1
    if (text === "2") return 2
    throw new UsageError(`${this.nameOf(name)} ${text}: expected 0, 1 or 2`)
  }

  /** Returns the short name of an option, which users know best. */
  nameOf(name: Name): string {
    return this.options[name]?.names[0] ?? name
  }

  private parsed(name: Name, least: number, most: number, form: RegExp, kind: string): number | undefined {
    const text = this.text(name)
    if (text === undefined) return undefined
    const value = Number(text)
    if (form.test(text) && value >= least && value <= most) return value
    const range = most === Infinity ? `${least} or more` : `${least} to ${most}`
    throw new UsageError(`${this.nameOf(name)} ${text}: expected ${kind}, ${range}`)
  }
}
