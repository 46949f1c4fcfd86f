// One extension on one node. It builds the layer when it is first needed, and gives it one set of settings after the
// other. Invariant: the layer is built once, even if the caller that has asked for it is interrupted.
import { Context, Effect, Fiber, Layer, Scope, Semaphore } from "effect"
import type { Settings } from "../../config/Settings.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import {
  type Change,
  type Extension,
  type ExtensionFailed,
  type ExtensionIn,
  type Hooks,
  OwnHooks,
  type PartsOfPhase,
  type Phase
} from "./Extension.ts"
import type { Part, PartName } from "./parts.ts"
import { reloadFailed } from "../config/alerts.ts"

export interface Surroundings {
  readonly node: PartsOfPhase[Phase]
  /** That of the start, with the parts. */
  readonly context: Context.Context<Part<PartName>>
  /** The extension ends with this scope, however late it is loaded. */
  readonly scope: Scope.Scope
  readonly onLoaded: (services: Context.Context<never>, hooks: ReadonlyArray<Hooks>) => Effect.Effect<void>
}

export class LazyExtension {
  readonly declaration: Extension
  /** Undefined until the layer is built. */
  hooks: ReadonlyArray<Hooks> | undefined
  private readonly around: Surroundings
  private readonly turn = Semaphore.makeUnsafe(1)
  private building: Fiber.Fiber<void, StoreFailure> | undefined
  private settings: Settings | undefined

  constructor(declaration: Extension, around: Surroundings) {
    this.declaration = declaration
    this.around = around
    const { follow } = declaration as ExtensionIn<Phase>
    const renewOrLog = Effect.catch(this.again, (failure) => Effect.sync(() => this.logFailure(failure)))
    follow?.(around.node, () => Effect.runForkWith(around.context)(renewOrLog))
  }

  /** Loads the extension if it is needed. */
  prepare(settings: Settings): Effect.Effect<void, StoreFailure> {
    const { isNeeded } = this.declaration as ExtensionIn<Phase>
    const { context, node } = this.around
    return Effect.suspend(() =>
      this.building === undefined && isNeeded?.(settings, node, context) === false ? Effect.void : this.load
    )
  }

  /** Loads the extension even if it is not needed, as for state that another node hands over. */
  get load(): Effect.Effect<void, StoreFailure> {
    return Effect.suspend(() => {
      if (this.building !== undefined) return Fiber.join(this.building)
      const { context, scope } = this.around
      // This scope is forked first, so the end of the node interrupts the build before it frees what that has made.
      const build = this.build(Scope.forkUnsafe(scope))
      // The next caller after a failure makes a new attempt.
      const attempt = Effect.onError(build, () => Effect.sync(() => this.building = undefined))
      return Fiber.join(this.building = Fiber.runIn(Effect.runForkWith(context)(attempt), scope))
    })
  }

  readonly cancelLoad: Effect.Effect<void> = Effect.suspend(() =>
    this.building === undefined || this.hooks !== undefined ? Effect.void : Fiber.interrupt(this.building)
  )

  apply(settings: Settings, change?: Change): Effect.Effect<void, ExtensionFailed | StoreFailure> {
    return this.turn.withPermit(Effect.suspend(() => this.take(this.settings = settings, change)))
  }

  /** Applies the last settings again, as after an operator has made a bridge. An error is a defect here. */
  get renew(): Effect.Effect<void> {
    return Effect.orDie(this.again)
  }

  /** Returns the errors. The extension keeps its former settings. */
  logFailure(failure: ExtensionFailed | StoreFailure): ReadonlyArray<string> {
    const errors = failure._tag === "ExtensionFailed" ? failure.errors : [failure.message]
    for (const fault of errors) {
      this.around.node.log.error(`${this.declaration.noun} not changed`, { fault }, reloadFailed)
    }
    return errors
  }

  private get again(): Effect.Effect<void, ExtensionFailed | StoreFailure> {
    return this.turn.withPermit(
      Effect.suspend(() => this.settings === undefined ? Effect.void : this.take(this.settings))
    )
  }

  private take(settings: Settings, change?: Change): Effect.Effect<void, ExtensionFailed | StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      yield* this.prepare(settings)
      for (const hooks of this.hooks ?? []) yield* hooks.apply?.(settings, change) ?? Effect.void
    })
  }

  private build(scope: Scope.Scope) {
    return Effect.gen({ self: this }, function* () {
      const { layer } = yield* Effect.promise(this.declaration.load as ExtensionIn<"ready">["load"])
      const hooks: Array<Hooks> = []
      // The brokers of one process share the layer, and must not share what it builds.
      const built = Layer.buildWithMemoMap(layer, Layer.makeMemoMapUnsafe(), scope)
      const services = yield* Effect.provideService(built, OwnHooks, hooks)
      yield* this.around.onLoaded(services, this.hooks = hooks)
    })
  }
}
