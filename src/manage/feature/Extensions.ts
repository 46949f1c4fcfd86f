// The extensions of one node. The start enters one phase after the other, and all later events loop over `hooks`.
// Within a phase, and in `hooks`, the extensions follow the order of their list.
import { Context, Effect, Scope } from "effect"
import { invariant } from "../../base/std/invariant.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import type { Family } from "../../metrics/Family.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import type { CoreParts } from "../server/NodeParts.ts"
import type { Extension, Hooks, PartsOfPhase, Phase } from "./Extension.ts"
import { LazyExtension, type Surroundings } from "./LazyExtension.ts"
import { contextOfParts } from "./parts.ts"

/** The extensions of these phases end after the listeners and the links, whose messages pass them. */
const earlyPhases: ReadonlyArray<Phase> = ["core", "restored", "cluster", "joined"]
/** The first of these also gives the extensions of all earlier phases their settings. */
const phasesWithSettings: ReadonlyArray<Phase> = ["joined", "listening", "ready"]

export class Extensions {
  /** The hooks of the loaded extensions. */
  hooks: ReadonlyArray<Hooks> = []
  private readonly declared: ReadonlyArray<Extension>
  private readonly scopes = new Map<Extension, Scope.Scope>()
  private readonly entered = new Map<Extension, LazyExtension>()
  private services = Context.empty()
  /** False for a recovery broker, and from the beginning of a stop. */
  private mayGetReady: boolean
  private readyAt: number | undefined

  constructor(declared: ReadonlyArray<Extension>, isRecovery: boolean) {
    this.declared = declared.filter(({ inRecovery }) => !isRecovery || inRecovery === true)
    this.mayGetReady = !isRecovery
  }

  /** Returns undefined while no loaded extension provides the service. */
  get<I, A>(service: Context.Key<I, A>): A | undefined {
    return Context.getOrUndefined(this.services, service)
  }

  /** The extension that declares this service in `provides`. Its phase must have begun. */
  of({ key }: { readonly key: string }): LazyExtension {
    const found = this.all.find(({ declaration }) => declaration.provides?.key === key)
    invariant(found !== undefined, `an extension provides ${key}`)
    return found
  }

  /** Loads that extension even if it is not needed. */
  load<I, A>(service: Context.Key<I, A>): Effect.Effect<A, StoreFailure> {
    return Effect.map(Effect.suspend(() => this.of(service).load), () => Context.getUnsafe(this.services, service))
  }

  /** Runs one hook of each extension. */
  run<E>(hookOf: (hooks: Hooks) => Effect.Effect<void, E> | undefined): Effect.Effect<void, E> {
    return Effect.suspend(() => Effect.forEach(this.hooks, (hooks) => hookOf(hooks) ?? Effect.void, { discard: true }))
  }

  metrics(): ReadonlyArray<Family> {
    return this.all.toReversed().flatMap(({ declaration, hooks }) =>
      hooks?.flatMap((one) => one.metrics?.() ?? []) ?? declaration.whileOff?.metrics?.() ?? []
    )
  }

  /** The kinds of alerts whose checks are not loaded. */
  get uncheckedKinds(): ReadonlyArray<AlertKind> {
    return this.declared.flatMap((one) => this.entered.get(one)?.hooks === undefined ? one.whileOff?.ends ?? [] : [])
  }

  enter<P extends Phase>(phase: P, node: PartsOfPhase[P]) {
    return Effect.gen({ self: this }, function* () {
      const context = Context.merge(yield* Effect.context<never>(), contextOfParts(node))
      for (const one of this.declared) {
        if (one.phase !== phase && !(phase === "core" && earlyPhases.includes(one.phase))) continue
        const scope = this.scopes.get(one) ?? (yield* Scope.fork(yield* Effect.scope))
        this.scopes.set(one, scope)
        if (one.phase === phase) {
          this.entered.set(one, new LazyExtension(one, { node, context, scope, onLoaded: this.onLoaded }))
        }
      }
      if (phase === "ready") {
        this.readyAt = node.clock.now()
        yield* this.tellReady(this.hooks)
      }
      for (const extension of this.all.filter(({ declaration }) => phase === "joined" || declaration.phase === phase)) {
        yield* "live" in node && phasesWithSettings.includes(phase)
          ? configure(extension, node)
          : extension.prepare(node.currentSettings)
      }
    })
  }

  /** The first step of a stop. It ends the loads that are under way, and no extension gets ready any more. */
  readonly beforeStop: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    this.mayGetReady = false
    for (const extension of this.all) yield* extension.cancelLoad
    for (const hooks of this.hooks.toReversed()) yield* hooks.beforeStop ?? Effect.void
  })

  private get all(): ReadonlyArray<LazyExtension> {
    return this.declared.flatMap((one) => this.entered.get(one) ?? [])
  }

  private readonly onLoaded: Surroundings["onLoaded"] = (services, hooks) => {
    this.services = Context.merge(this.services, services)
    this.hooks = this.all.flatMap((one) => one.hooks ?? [])
    return this.tellReady(hooks)
  }

  private tellReady(all: ReadonlyArray<Hooks>): Effect.Effect<void> {
    const { mayGetReady, readyAt } = this
    if (!mayGetReady || readyAt === undefined) return Effect.void
    return Effect.forEach(all, (hooks) => hooks.onReady?.(readyAt) ?? Effect.void, { discard: true })
  }
}

/** The first error ends the start. After a later one, the extension keeps its former settings. */
const configure = (extension: LazyExtension, { live }: CoreParts) => {
  live.afterChange((change) =>
    Effect.catch(
      extension.apply(live.current, change),
      (failure) => Effect.sync(() => void change.errors.push(...extension.logFailure(failure)))
    )
  )
  return Effect.catchTag(
    extension.apply(live.current),
    "ExtensionFailed",
    ({ errors }) => Effect.fail({ message: errors[0] ?? "", exitCode: 78 })
  )
}

declare module "../server/NodeParts.ts" {
  interface CoreParts {
    readonly extensions: Extensions
  }
}
