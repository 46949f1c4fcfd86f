// Says for each key of another broker whether it is converted, irrelevant or unsupported. The converters act on these
// rows, and docs/reference/import-keys.md is made from them. Plain code without I/O.
import type { Gate } from "./Conversion.ts"

export interface KeyRow {
  readonly status: "converted" | "irrelevant" | "unsupported"
  /** Separated by white space. "*" stands for any text. */
  readonly keys: string
  /** The result of a converted key. For other keys, the behaviour of emqttd. */
  readonly text: string
  /** Converts the value, if the key by itself gives the setting that `text` names. */
  readonly read?: ((value: string) => unknown) | undefined
  /** The values with which emqttd behaves the same. */
  readonly kept?: RegExp | undefined
  /** Any other value closes this gate. For a key of one listener, "listeners" means that one. */
  readonly closes?: ReadonlyArray<Gate>
}

export const [on, off] = [/^(?:true|on|yes|1)$/, /^(?:false|off|no|0)$/]

export const converted = (keys: string, text: string, read?: KeyRow["read"]): KeyRow => ({
  status: "converted",
  keys,
  text,
  read
})

const withStatus = (status: KeyRow["status"]) => (keys: string, text: string, kept?: RegExp): KeyRow => ({
  status,
  keys,
  text,
  kept
})

export const irrelevant = withStatus("irrelevant")
export const unsupported = withStatus("unsupported")

/** An unsupported key that keeps clients out. */
export const protecting = (closes: ReadonlyArray<Gate>, keys: string, text: string, kept?: RegExp): KeyRow => ({
  ...unsupported(keys, text, kept),
  closes
})

export class KeyTable {
  readonly rows: ReadonlyArray<KeyRow>
  readonly #patterns: ReadonlyArray<RegExp>

  constructor(rows: ReadonlyArray<KeyRow>) {
    this.rows = rows
    this.#patterns = rows.map(({ keys }) =>
      new RegExp(`^(?:${keys.replaceAll(".", "\\.").replaceAll("*", ".*").replace(/\s+/g, "|")})$`)
    )
  }

  /** The first matching row counts. */
  find(key: string): KeyRow | undefined {
    return this.rows[this.#patterns.findIndex((pattern) => pattern.test(key))]
  }
}
