// An object within dynamic-security.json, which knows its location. Keys are found in any case of letters, as by
// Mosquitto. A value of the wrong type is reported with its location, and is never quoted.

type Report = (error: string) => void

export class JsonPart {
  /** Such as "roles[2].acls[0]". */
  readonly location: string
  readonly #values = new Map<string, unknown>()
  readonly #report: Report

  constructor(value: unknown, location: string, report: Report) {
    this.location = location
    this.#report = report
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      report(`${location === "" ? "" : `${location}: `}expected an object`)
      return
    }
    for (const [key, below] of Object.entries(value).toReversed()) this.#values.set(key.toLowerCase(), below)
  }

  error(key: string, message: string): void {
    this.#report(`${this.#locationOf(key)}: ${message}`)
  }

  text(key: string): string | undefined {
    return this.#typed(key, "a text", (value) => typeof value === "string")
  }

  /** A text that must be there and must not be empty. */
  name(key: string): string | undefined {
    const value = this.#values.get(key)
    if (typeof value === "string" && value !== "") return value
    this.error(key, "expected a text that is not empty")
    return undefined
  }

  boolean(key: string): boolean | undefined {
    return this.#typed(key, "true or false", (value) => typeof value === "boolean")
  }

  whole(key: string): number | undefined {
    return this.#typed(key, "a whole number", (value): value is number => Number.isInteger(value))
  }

  table(key: string): JsonPart {
    return new JsonPart(this.#values.get(key.toLowerCase()) ?? {}, this.#locationOf(key), this.#report)
  }

  list(key: string): ReadonlyArray<JsonPart> {
    const items = this.#typed(key, "a list", (value): value is ReadonlyArray<unknown> => Array.isArray(value)) ?? []
    return items.map((item, index) => new JsonPart(item, `${this.#locationOf(key)}[${index}]`, this.#report))
  }

  #typed<A>(key: string, expected: string, is: (value: unknown) => value is A): A | undefined {
    const value = this.#values.get(key.toLowerCase())
    if (is(value)) return value
    if (value !== undefined && value !== null) this.error(key, `expected ${expected}`)
    return undefined
  }

  #locationOf(key: string): string {
    return this.location === "" ? key : `${this.location}.${key}`
  }
}
