// Plugins, message rules and bridges are extensions: most brokers have none, so their code is loaded when the settings
// first ask for it. app/extensions.ts lists them, and the broker treats them all alike.
// An extension is prepared once, and takes one set of settings after the other.
import { Data, Effect, Scope, Semaphore } from "effect"
import type { Settings } from "../../config/Settings.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import type { EventFollowers } from "../../metrics/EventFollower.ts"
import type { Family } from "../../metrics/Family.ts"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import type { RecordRow, StoreFailure } from "../../store/Engine.ts"

/** Each error is one line for the operator. The parts without an error have taken the settings. */
export class ExtensionFailed extends Data.TaggedError("ExtensionFailed")<{ readonly errors: ReadonlyArray<string> }> {}

export const failIfAny = (errors: ReadonlyArray<string>): Effect.Effect<void, ExtensionFailed> =>
  errors.length === 0 ? Effect.void : Effect.fail(new ExtensionFailed({ errors }))

export interface Extension {
  /** Takes the settings of the start or of a reload. */
  apply(settings: Settings): Effect.Effect<void, ExtensionFailed>
  /** Reads the ages of the messages that wait in the store, for the status and the metrics. */
  readonly readWaiting?: Effect.Effect<void>
}

/** The parts of the broker that an extension is prepared with. */
export interface ExtensionHost {
  readonly services: ConnectionServices
  readonly sessions: Sessions
  readonly followers: EventFollowers
  /** Tells the operator that a client was refused because of this setting. */
  readonly onOverload: (limit: string) => void
  /** Adds a supervisor with this name to the broker's tree. */
  readonly supervise: (name: string) => Effect.Effect<Supervisor, never, Scope.Scope>
  /** Reads the stored records of one kind. */
  readonly restore: (kind: string, take: (row: RecordRow) => void) => Effect.Effect<void, StoreFailure>
}

export interface ExtensionDefinition<A extends Extension> {
  /** The log calls one of its parts so, as in "plugin not changed". */
  readonly noun: string
  readonly isNeeded: (settings: Settings) => boolean
  /** True if the broker starts in spite of an error. By default an error ends the start. */
  readonly isOptional?: (settings: Settings) => boolean
  /** Loads the code. The extension ends with the scope. */
  readonly prepare: Effect.Effect<A, StoreFailure, Scope.Scope>
  metrics(extension: A): ReadonlyArray<Family>
}

export class LazyExtension<A extends Extension = Extension> {
  /** Undefined as long as no settings have needed the extension. */
  current: A | undefined
  readonly definition: ExtensionDefinition<A>
  private readonly scope: Scope.Scope
  private readonly turn = Semaphore.makeUnsafe(1)
  private settings: Settings | undefined

  private constructor(definition: ExtensionDefinition<A>, scope: Scope.Scope) {
    this.definition = definition
    this.scope = scope
  }

  /** The extension ends at this position among the parts of the scope, however late it is loaded. */
  static make<A extends Extension>(
    definition: ExtensionDefinition<A>
  ): Effect.Effect<LazyExtension<A>, never, Scope.Scope> {
    return Effect.map(Effect.flatMap(Effect.scope, Scope.fork), (scope) => new LazyExtension(definition, scope))
  }

  apply(settings: Settings): Effect.Effect<void, ExtensionFailed | StoreFailure> {
    return this.turn.withPermit(Effect.suspend(() => this.take(this.settings = settings)))
  }

  /** Applies the last settings again, as after an operator has made a bridge. An error is a defect here. */
  get renew(): Effect.Effect<void> {
    const again = Effect.suspend(() => this.settings === undefined ? Effect.void : this.take(this.settings))
    return Effect.orDie(this.turn.withPermit(again))
  }

  metrics(): ReadonlyArray<Family> {
    return this.current === undefined ? [] : this.definition.metrics(this.current)
  }

  /** Loads the extension if the settings need it. `apply` does this too. */
  prepare(settings: Settings): Effect.Effect<void, StoreFailure> {
    return Effect.suspend(() => this.definition.isNeeded(settings) ? Effect.asVoid(this.loadOnce()) : Effect.void)
  }

  /** Loads the extension even if the settings do not need it, as for state that another node hands over. */
  get load(): Effect.Effect<A, StoreFailure> {
    return this.turn.withPermit(this.loadOnce())
  }

  private loadOnce(): Effect.Effect<A, StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      return this.current ??= yield* Scope.provide(this.definition.prepare, this.scope)
    })
  }

  private take(settings: Settings): Effect.Effect<void, ExtensionFailed | StoreFailure> {
    return Effect.flatMap(this.prepare(settings), () => this.current?.apply(settings) ?? Effect.void)
  }
}
