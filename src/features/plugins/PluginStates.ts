// Stores the state of plugins over a restart of the broker: the values of `context.state`, and which plugins an
// administrator has unloaded. Each node has its own.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import { getOrInsert } from "../../base/std/collections.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { pluginStateKind } from "../../store/StoredState.ts"

const unloadedKind = "plugin unloaded"

const nothing = new Uint8Array()

export class PluginStates {
  private readonly journal: Pick<Journal, "putRecord" | "deleteRecord">
  private readonly values = new Map<string, Map<string, string>>()
  private readonly unloaded = new Set<string>()

  constructor(journal: Pick<Journal, "putRecord" | "deleteRecord">) {
    this.journal = journal
  }

  /** Returns the values of the plugin as JSON texts, by their keys. */
  of(plugin: string): ReadonlyMap<string, string> {
    return this.values.get(plugin) ?? new Map()
  }

  /** `json` is null if the plugin has deleted the key. */
  set(plugin: string, key: string, json: string | null): void {
    if (json === null) this.journal.deleteRecord(pluginStateKind, `${plugin}/${key}`)
    else this.journal.putRecord(pluginStateKind, `${plugin}/${key}`, Buffer.from(json))
    this.keep(plugin, key, json)
  }

  isUnloaded(plugin: string): boolean {
    return this.unloaded.has(plugin)
  }

  setUnloaded(plugin: string, isUnloaded: boolean): void {
    if (isUnloaded === this.unloaded.has(plugin)) return
    if (isUnloaded) {
      this.unloaded.add(plugin)
      this.journal.putRecord(unloadedKind, plugin, nothing)
    } else {
      this.unloaded.delete(plugin)
      this.journal.deleteRecord(unloadedKind, plugin)
    }
  }

  restore(engine: Engine | undefined): Effect.Effect<void, StoreFailure> {
    const values = eachRecord(engine, pluginStateKind, ({ key, value }) => {
      const slash = key.indexOf("/")
      this.keep(key.slice(0, slash), key.slice(slash + 1), Buffer.from(value).toString("utf8"))
    })
    return Effect.andThen(values, eachRecord(engine, unloadedKind, ({ key }) => this.unloaded.add(key)))
  }

  private keep(plugin: string, key: string, json: string | null): void {
    const values = getOrInsert(this.values, plugin, () => new Map())
    if (json === null) values.delete(key)
    else values.set(key, json)
  }
}
