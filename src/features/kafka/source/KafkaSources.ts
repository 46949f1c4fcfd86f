// All Kafka sources of this node: it makes them from the settings, and runs those that the cluster has placed here.
// They read only while the node serves clients. Before that it lacks the routes of its peers, and afterwards its
// subscribers are gone.
import { Effect, Result, Semaphore } from "effect"
import { isDeepStrictEqual } from "node:util"
import { entriesOf, pathsOf, revealed } from "../../../config/guard/tablesOf.ts"
import type { Settings } from "../../../config/Settings.ts"
import { failIfAny } from "../../../manage/feature/Extension.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { kafkaSources, type KafkaSourceSettings } from "../settings/kafkaSources.ts"
import { checkSource } from "./checkSource.ts"
import { KafkaSource, type SourceParts } from "./KafkaSource.ts"

import type { SourceStatus } from "./SourceStatus.ts"
import type { Placement } from "../../../manage/cluster/Placement.ts"

export interface SourcesParts extends Pick<SourceParts, "checkpoints" | "deadLetters"> {
  readonly core: Parts<
    | "counters"
    | "currentSettings"
    | "journal"
    | "log"
    | "memory"
    | "publish"
    | "retainer"
    | "rewriter"
    | "router"
    | "scheduler"
    | "topics"
  >
  /** Undefined if the node is in no cluster. */
  readonly placement: Placement | undefined
  readonly isMemoryHigh: () => boolean
  /** When the node became ready, by the broker's clock. Undefined while it serves no clients. */
  readonly servingSince: () => number | undefined
  /** Says why a node that has started takes no clients. */
  readonly closedBecause: () => string | undefined
}

/** No bridge has a slash in its name. */
const placedName = (name: string): string => `kafka/${name}`

/** A node that gives a source up commits within this time. So the next one repeats nothing. */
const takeoverMillis = 1_000

/** Undefined if the table names a file, which may have changed. */
const comparable = (settings: KafkaSourceSettings) => {
  const entries = entriesOf("kafka_sources", kafkaSources, settings)
  if (entries.some((entry) => pathsOf(entry).length > 0)) return undefined
  return [settings.dialLimits, entries.map(({ value }) => [value].flat().map(revealed))]
}

export class KafkaSources {
  private readonly parts: SourcesParts & SourceParts
  private readonly byName = new Map<string, KafkaSource>()
  private readonly turn = Semaphore.makeUnsafe(1)
  /** The sources that another node has run. */
  private readonly wereElsewhere = new Set<string>()
  private settings: Settings
  /** When this node last refused clients, or took a source over. The clients of the former node may be on their way. */
  private disturbedAt = -Infinity

  static readonly prepare = Effect.fnUntraced(function* (parts: SourcesParts) {
    const made = new KafkaSources(parts, yield* Effect.scope)
    const fork = Effect.runForkWith(yield* Effect.context<never>())
    parts.placement?.follow(() => void fork(Effect.andThen(Effect.yieldNow, made.place)))
    return made
  })

  private constructor(parts: SourcesParts, scope: SourceParts["scope"]) {
    this.parts = {
      ...parts,
      scope,
      current: () => this.settings,
      obstacle: () => this.obstacle(),
      reconnectedAt: () => Math.max(this.disturbedAt, parts.servingSince() ?? -Infinity)
    }
    this.settings = parts.core.currentSettings
  }

  get(name: string): KafkaSource | undefined {
    return this.byName.get(name)
  }

  setAside() {
    return Array.from(this.byName.values(), ({ setAside }) => setAside)
  }

  list(): ReadonlyArray<SourceStatus> {
    return Array.from(this.byName, ([name, source]) => source.status(this.nodeOf(name)))
  }

  private obstacle(): string | undefined {
    const { closedBecause, isMemoryHigh, core: { journal, memory, scheduler } } = this.parts
    const closed = closedBecause()
    if (closed !== undefined) this.disturbedAt = scheduler.clock.now()
    if (journal.failing !== null) return "the store fails"
    if (journal.admission.isOverQuota) return "the store is full"
    return isMemoryHigh() || memory.isFull ? "the broker is short of memory" : closed
  }

  private nodeOf(name: string): string | undefined {
    const { placement, core } = this.parts
    return placement === undefined ? core.currentSettings.node.name : placement.nodeOf(placedName(name))
  }

  /** A source with an error keeps its former settings. */
  readonly apply = Effect.fnUntraced({ self: this }, function* (this: KafkaSources, settings: Settings) {
    const errors: Array<string> = []
    this.settings = settings
    yield* this.turn.withPermit(Effect.gen({ self: this }, function* () {
      for (const [name, source] of this.byName) {
        if (settings.kafka_sources.some((one) => one.name === name)) continue
        yield* source.stop
        this.byName.delete(name)
      }
      for (const one of settings.kafka_sources) {
        const former = this.byName.get(one.name)
        const before = former && comparable(former.settings)
        if (before !== undefined && isDeepStrictEqual(before, comparable(one))) continue
        const checked = checkSource(one)
        if (Result.isFailure(checked)) errors.push(...checked.failure.map(({ key, message }) => `${key}: ${message}`))
        else {
          yield* former?.stop ?? Effect.void
          this.byName.set(one.name, new KafkaSource(this.parts, checked.success, former))
        }
      }
    }))
    const enabled = [...this.byName].flatMap(([name, source]) => source.settings.enabled ? placedName(name) : [])
    yield* this.parts.placement?.offer(enabled) ?? Effect.void
    yield* this.place
    yield* failIfAny(errors)
  })

  /** Starts the sources that belong to this node, and stops the others. */
  readonly place: Effect.Effect<void> = Effect.suspend(() =>
    this.turn.withPermit(Effect.forEach(this.byName, ([name, source]) => {
      const { core, servingSince } = this.parts
      const node = this.nodeOf(name)
      const isHere = node === core.currentSettings.node.name
      if (!isHere && node !== undefined) this.wereElsewhere.add(name)
      if (!isHere || !source.settings.enabled || servingSince() === undefined) return source.stop
      if (!this.wereElsewhere.delete(name)) return source.start(0)
      this.disturbedAt = core.scheduler.clock.now()
      return source.start(takeoverMillis)
    }, { concurrency: "unbounded", discard: true }))
  )
}
