// Stores the state of plugins over a restart of the broker: the values of `context.state`, which plugins an
// administrator has unloaded, and the scope that each had when it was last loaded. Each node has its own.
import { Effect, Schema } from "effect"
import { Buffer } from "node:buffer"
import { getOrInsert } from "../../base/std/collections.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { jsonCodec } from "../../store/RecordKind.ts"
import { pluginScopeKind, pluginStateKind } from "../../store/StoredState.ts"
import { allHooks, type PluginScope } from "./calls.ts"

const unloadedKind = "plugin unloaded"

const scopeCodec = jsonCodec(Schema.Struct({
  topics: Schema.Array(Schema.String),
  hooks: Schema.Array(Schema.Literals(allHooks)),
  optional: Schema.Boolean
}))

const encodeScope = ({ hooks, isOptional, topics }: PluginScope) =>
  scopeCodec.encode({ topics, hooks, optional: isOptional })

const nothing = new Uint8Array()

type Reader = Pick<Engine, "readRecords"> | undefined

/** A node knows this about its plugins before it has loaded them. */
export interface KnownPlugins {
  readonly unloaded: Set<string>
  readonly scopes: Map<string, PluginScope>
}

/** A scope that cannot be read is unknown. */
export const readKnownPlugins = Effect.fnUntraced(function* (reader: Reader) {
  const known: KnownPlugins = { unloaded: new Set(), scopes: new Map() }
  yield* eachRecord(reader, unloadedKind, ({ key }) => known.unloaded.add(key))
  yield* eachRecord(reader, pluginScopeKind, ({ key, value }) => {
    const scope = scopeCodec.decode(key, value)
    if (scope) known.scopes.set(key, { topics: scope.topics, hooks: scope.hooks, isOptional: scope.optional })
  })
  return known
})

export class PluginStates {
  known: KnownPlugins = { unloaded: new Set(), scopes: new Map() }
  private readonly journal: Pick<Journal, "putRecord" | "deleteRecord">
  private readonly values = new Map<string, Map<string, string>>()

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
    return this.known.unloaded.has(plugin)
  }

  setUnloaded(plugin: string, isUnloaded: boolean): void {
    if (isUnloaded === this.isUnloaded(plugin)) return
    if (isUnloaded) {
      this.known.unloaded.add(plugin)
      this.journal.putRecord(unloadedKind, plugin, nothing)
    } else {
      this.known.unloaded.delete(plugin)
      this.journal.deleteRecord(unloadedKind, plugin)
    }
  }

  setScope(plugin: string, scope: PluginScope): void {
    const [before, value] = [this.known.scopes.get(plugin), encodeScope(scope)]
    this.known.scopes.set(plugin, scope)
    if (before === undefined || Buffer.compare(encodeScope(before), value) !== 0) {
      this.journal.putRecord(pluginScopeKind, plugin, value)
    }
  }

  forgetScope(plugin: string): void {
    if (this.known.scopes.delete(plugin)) this.journal.deleteRecord(pluginScopeKind, plugin)
  }

  restore(engine: Reader): Effect.Effect<void, StoreFailure> {
    const values = eachRecord(engine, pluginStateKind, ({ key, value }) => {
      const slash = key.indexOf("/")
      this.keep(key.slice(0, slash), key.slice(slash + 1), Buffer.from(value).toString("utf8"))
    })
    return Effect.andThen(values, Effect.map(readKnownPlugins(engine), (known) => void (this.known = known)))
  }

  private keep(plugin: string, key: string, json: string | null): void {
    const values = getOrInsert(this.values, plugin, () => new Map())
    if (json === null) values.delete(key)
    else values.set(key, json)
  }
}
