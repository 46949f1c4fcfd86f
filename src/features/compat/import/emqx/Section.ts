// One table in the settings of EMQX, such as a message rule or a connector. Plain code without I/O. `noteRest` names
// every value that nobody has asked for.
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { flattenHocon } from "../flatSettings.ts"
import { on } from "../KeyTable.ts"
import { type Hocon, hoconAt } from "./parseHocon.ts"

/** These values are only for people, or tune parts of EMQX that emqttd does not have. */
const needless = /(?:^|\.)(?:description|tags|name|metadata|created_at|last_modified_at|mode)(?:\.|$)/
const ofTlsTuning = /ssl\.(?:depth|hibernate_after|log_level|reuse_sessions|secure_renegotiate|middlebox_comp_mode)$/

export class Section implements ForeignLine {
  /** The last part of the key. */
  readonly name: string
  readonly location: string
  /** The whole key, such as "connectors.mqtt.cloud". */
  readonly text: string
  readonly #value: Hocon | undefined
  /** The whole keys that were asked for. All sections of a file share the set. */
  readonly #asked: Set<string>

  constructor(value: Hocon | undefined, key: string, above?: Section, name = "") {
    this.name = name
    this.location = value?.location ?? above?.location ?? ""
    this.text = key
    this.#value = value?._tag === "Null" ? undefined : value
    this.#asked = above === undefined ? new Set() : above.#asked
  }

  get exists(): boolean {
    return this.#value !== undefined
  }

  /** `key` may have dots. The result need not exist. */
  at(key: string): Section {
    return this.#below(key, hoconAt(this.#value, key.split(".")))
  }

  /** The values of a table, or the items of a list. */
  get parts(): ReadonlyArray<Section> {
    const value = this.#value
    const parts = value?._tag === "Table"
      ? [...value.entries]
      : value?._tag === "List"
      ? [...value.items.entries()]
      : []
    return parts.map(([name, part]) => this.#below(String(name), part)).filter(({ exists }) => exists)
  }

  /** Undefined if this is not a text, a number or a boolean. The caller converts the value or names it. */
  get value(): string | undefined {
    if (this.#value?._tag !== "Text") return undefined
    this.#asked.add(this.text)
    return this.#value.text
  }

  /** Like `value`, but `noteRest` still names it. */
  get peek(): string | undefined {
    return this.#value?._tag === "Text" ? this.#value.text : undefined
  }

  get(key: string): string | undefined {
    return this.at(key).value
  }

  isOn(key: string, absent: boolean): boolean {
    const value = this.get(key)
    return value === undefined ? absent : on.test(value)
  }

  /** No value within this section is named later, because a note covers them all or they have no effect. */
  skip(): void {
    for (const { key } of this.#leaves) this.#asked.add(key)
  }

  /** Names the whole section in one note. */
  noteAll(to: Conversion, why: string): void {
    this.skip()
    to.note(this, why)
  }

  noteRest(to: Conversion): void {
    const tuning = this.at("resource_opts")
    if (tuning.exists) tuning.noteAll(to, "emqttd has its own queues, batches and retries")
    for (const line of this.#leaves) {
      const own = line.key.slice(this.text.length)
      if (this.#asked.has(line.key) || needless.test(own) || ofTlsTuning.test(own)) continue
      to.note(line, "no equivalent")
    }
    this.skip()
  }

  get #leaves() {
    return this.#value === undefined ? [] : flattenHocon(this.#value, this.text)
  }

  #below(name: string, value: Hocon | undefined): Section {
    return new Section(value, this.text === "" ? name : `${this.text}.${name}`, this, name)
  }
}
