// Keeps the settings of a running node in step with their sources: it applies a reload of the file, a change that is
// made here, and the revisions that other nodes have made. One of these runs at a time.
// Invariant: a revision is in force completely or not at all. It is checked before any part gets it, and if a part
// refuses it nevertheless, all parts get the former settings back.
import { Cause, Effect, Queue, Result, type Scope, Semaphore } from "effect"
import { addedTlsErrors } from "../../../broker/listener/certificates/tlsFindings.ts"
import { changedForRestart } from "../../../config/changedSettings.ts"
import type { KeyError } from "../../../config/guard/tablesOf.ts"
import { type LoadedSettings, SettingsInvalid } from "../../../config/loadSettings.ts"
import { noRevision, type Revision, type StoredValues } from "../../../config/stored/Revision.ts"
import {
  errorLine,
  fixedAt,
  storedSettingsMode,
  valuesInEffect,
  withStored
} from "../../../config/stored/withStored.ts"
import type { Foreseen, Reloaded, ReloadPreview } from "../../node/api.ts"
import type { Preview } from "../../preview/schemas.ts"
import { isLoss, previewOf } from "../../preview/Preview.ts"
import { reloadFailed, settingsNotApplied } from "../alerts.ts"
import type { NodeOutcome, NodeRevision } from "../api.ts"
import { writeApplied } from "./appliedFile.ts"
import type { Revisions } from "./Revisions.ts"
import type { SettingsHost } from "./SettingsHost.ts"
import {
  type Check,
  checkedSettings,
  checkOnNode,
  insteadOfLatest,
  mergeValidator,
  type SettingsInForce,
  type UsableSettings,
  usableSettings
} from "./usableSettings.ts"

/** The last revision that the node has tried to apply. */
interface Attempt {
  readonly revision: Revision
  readonly foreseen: Foreseen
  /** Empty if the revision is in force. */
  readonly errors: ReadonlyArray<string>
  /** True if the node had to take the revision back. That may disturb clients, so only a reload tries it again. */
  readonly wasUndone: boolean
}

/** The stored settings as the start has found them. */
interface StoredAtStart {
  readonly revisions: Revisions
  readonly usable: UsableSettings
  /** The revision from which `usable` results. Other nodes may have sent later ones since then. */
  readonly tried: Revision
}

export const nothingForeseen: Foreseen = { effects: [], closes: [], costs: [], disconnects: 0, need_restart: [] }

/** A missing file may appear, and a port may become free. In ms. */
const retryMillis = 5_000
/** The revisions of the other side of a split arrive in any order. A merge waits this long for the last one. */
const gatherMillis = 200

// Most nodes never change a setting, so this code is loaded when it is needed.
const checksCode = Effect.promise(() => import("./nodeErrors.ts"))
const effectsCode = Effect.promise(() => import("./foreseeEffects.ts"))

const guarded = (check: Check): Check => (settings) =>
  Effect.catchDefect(
    check(settings),
    (defect) => Effect.succeed([{ key: "", message: `the check failed: ${String(defect)}` }])
  )

export class NodeSettings {
  readonly revisions: Revisions
  readonly mode: "on" | "ignore" | "off"
  inForce: SettingsInForce
  /** The errors of the last reload. They are an alert until a reload succeeds. */
  reloadErrors: ReadonlyArray<string> = []
  private readonly atStart: LoadedSettings
  private readonly isNew: boolean
  private readonly host: SettingsHost
  private readonly turn = Semaphore.makeUnsafe(1)
  private readonly wakeUps = Effect.runSync(Queue.sliding<void>(1))
  private attempt: Attempt

  constructor(host: SettingsHost, { revisions, tried, usable }: StoredAtStart) {
    this.host = host
    this.revisions = revisions
    this.inForce = usable
    this.atStart = usable.loaded
    this.isNew = usable.revision === noRevision
    this.mode = storedSettingsMode(usable.base)
    const errors = usable.errors.map(errorLine)
    this.attempt = { revision: tried, foreseen: nothingForeseen, errors, wasUndone: false }
    revisions.onAdded.listen(this.wake)
    host.builtIn.uploads.follow(this.wake)
  }

  /** The settings as they were read last, then those of the start. */
  get loaded(): ReadonlyArray<LoadedSettings> {
    return this.inForce.loaded === this.atStart ? [this.atStart] : [this.inForce.loaded, this.atStart]
  }

  /** The reasons why the latest revision is not in force. */
  get errors(): ReadonlyArray<string> {
    if (this.mode === "on") return this.attempt.errors
    const isIgnored = valuesInEffect(this.inForce.base, this.revisions.latest.values).size > 0
    return isIgnored ? [this.whyIgnored] : []
  }

  get name(): string {
    return this.host.services.settings.node.name
  }

  get state(): NodeRevision {
    const { errors: faults, inForce: { revision }, name, needRestart } = this
    return { node: name, revision: revision.number, faults, need_restart: needRestart }
  }

  /** The keys that have changed since the start, in any source, and apply only after a restart. */
  get needRestart(): ReadonlyArray<string> {
    const { loaded } = this.inForce
    return loaded === this.atStart ? [] : changedForRestart(this.atStart.settings, loaded.settings)
  }

  /** Takes the result of a reload, which can also fail before it reaches `reload`. */
  noteReload(errors: ReadonlyArray<string>): void {
    this.reloadErrors = errors
    this.host.services.log.alerts.suspected.emit(reloadFailed)
  }

  private get whyIgnored(): string {
    return `admin.stored_settings is "${this.mode}" on this node`
  }

  /** Makes the node look at the latest revision soon. */
  private readonly wake = (): void => void Queue.offerUnsafe(this.wakeUps, undefined)

  /** Logs how the node has started. Until the scope ends, it then applies the revisions of other nodes. */
  get follow(): Effect.Effect<void, never, Scope.Scope> {
    const next = Effect.suspend(() =>
      this.errors.length > 0 ? Effect.timeoutOption(Queue.take(this.wakeUps), retryMillis) : Queue.take(this.wakeUps)
    )
    return Effect.gen({ self: this }, function* () {
      if (this.errors.length > 0) this.logErrors()
      if (this.mode === "off") return
      yield* this.noteApplied
      if (!this.hasTriedLatest || this.revisions.unmerged.length > 0) this.wake()
      yield* Effect.forkScoped(Effect.forever(Effect.andThen(next, this.applyLatest())))
    })
  }

  /**
   * Does nothing if the latest revision is in force. A new node that `isStarting` has no former settings to keep. If it
   * cannot apply the revision, it takes those tables that work.
   */
  applyLatest({ isStarting = false } = {}): Effect.Effect<void> {
    return this.exclusively(Effect.gen({ self: this }, function* () {
      yield* this.merge
      const { latest } = this.revisions
      const former = this.attempt
      const isOver = former.revision.id === latest.id && (former.errors.length === 0 || former.wasUndone)
      if (this.mode !== "on" || this.host.isClosing || isOver) return
      const applied = yield* Effect.result(
        this.apply(latest, checkedSettings(this.inForce.base, latest.values, this.errorsOf))
      )
      if (Result.isSuccess(applied)) return yield* this.noteApplied
      const errors = applied.failure.errors.map(errorLine)
      this.attempt = { revision: latest, foreseen: nothingForeseen, errors, wasUndone: applied.failure.wasUndone }
      if (isStarting && this.isNew) {
        this.inForce = yield* usableSettings(this.inForce.base, [latest], this.errorsOf)
        yield* this.give(this.inForce.loaded)
      }
      if (former.revision.id !== latest.id || former.errors.join() !== errors.join()) this.logErrors()
    }))
  }

  /**
   * Applies a revision that is made on this node, and stores it if that works. Returns the batch of the journal, or
   * undefined if its parent is not the latest revision any more.
   */
  commit(revision: Revision): Effect.Effect<number | undefined, ReadonlyArray<KeyError>> {
    return this.exclusively(Effect.gen({ self: this }, function* () {
      yield* this.merge
      if (revision.parent !== this.revisions.latest.id) return undefined
      if (this.mode === "on") {
        yield* Effect.mapError(this.apply(revision, this.check(revision.values)), ({ errors }) => errors)
      }
      const batch = this.revisions.add(revision)
      yield* this.noteApplied
      return batch
    }))
  }

  /** Fails with the reasons why this node could not make a revision with these values. */
  check(values: StoredValues): Effect.Effect<LoadedSettings, ReadonlyArray<KeyError>> {
    return Effect.tap(
      checkedSettings(this.inForce.base, values, this.errorsOf),
      ({ settings }) =>
        Effect.flatMap(this.obstaclesIn(settings), (errors) => errors.length > 0 ? Effect.fail(errors) : Effect.void)
    )
  }

  /** Says what the values would do to this node. */
  preview(values: StoredValues): Effect.Effect<NodeOutcome> {
    if (this.mode !== "on") return Effect.succeed(this.outcome)
    return Effect.match(Effect.flatMap(this.check(values), (loaded) => this.foresee(loaded, values)), {
      onSuccess: (foreseen) => this.outcomeOf("would_apply", foreseen, []),
      onFailure: (errors) => this.outcomeOf("failed", nothingForeseen, errors.map(errorLine))
    })
  }

  /** True once the node has tried the latest revision that it knows. */
  get hasTriedLatest(): boolean {
    const { latest, unmerged } = this.revisions
    return this.mode !== "on" || (this.attempt.revision.id === latest.id && unmerged.length === 0)
  }

  /** The result of the last attempt. */
  get outcome(): NodeOutcome {
    if (this.mode !== "on") return this.outcomeOf("ignored", nothingForeseen, [this.whyIgnored])
    const { errors, foreseen } = this.attempt
    return this.outcomeOf(errors.length === 0 ? "applied" : "failed", foreseen, errors)
  }

  /** Takes the file, the environment and the flags as they were read again. The stored settings stay beneath them. */
  reload(base: LoadedSettings): Effect.Effect<Reloaded, SettingsInvalid> {
    return this.exclusively(Effect.gen({ self: this }, function* () {
      const next = yield* this.rebased(base)
      const errors = (yield* this.obstaclesIn(next.loaded.settings)).map(errorLine)
      if (errors.length > 0) return yield* new SettingsInvalid({ errors })
      const added = next.loaded.warnings.filter((warning) => !this.inForce.loaded.warnings.includes(warning))
      for (const warning of added) this.host.services.log.always("warning", warning, {})
      const foreseen = yield* this.foresee(next.loaded, this.inForce.revision.values)
      this.inForce = next
      const reloaded = yield* this.host.reload(this.inForce.loaded.settings)
      this.attempt = { ...this.attempt, wasUndone: false }
      this.wake()
      return { ...reloaded, preview: this.logCosts(foreseen) }
    })).pipe(
      Effect.tap(({ faults }) => Effect.sync(() => this.noteReload(faults))),
      Effect.tapError(({ errors }) => Effect.sync(() => this.noteReload(errors)))
    )
  }

  /** Says what `reload` would do. */
  previewReload(base: LoadedSettings): Effect.Effect<ReloadPreview, SettingsInvalid> {
    return Effect.gen({ self: this }, function* () {
      const { loaded } = yield* this.rebased(base)
      const errors = [...yield* this.errorsOf(loaded.settings), ...yield* this.obstaclesIn(loaded.settings)].map(
        errorLine
      )
      return { ...yield* this.foresee(loaded, this.inForce.revision.values), faults: errors }
    })
  }

  /** Runs before a revision is applied, so that the node never runs without the changes of its own side. */
  private readonly merge = Effect.gen({ self: this }, function* () {
    const { host, revisions } = this
    // A port that is busy for a moment must not make a change lose.
    const check = checkOnNode()
    while (this.mode !== "off" && !host.isClosing && revisions.unmerged.length > 0) {
      yield* Effect.sleep(gatherMillis)
      const former = revisions.latest
      for (const one of yield* revisions.merged(mergeValidator(this.inForce.base, guarded(check)))) revisions.add(one)
      if (revisions.latest === former) continue
      const lost = [...revisions.unsettled.values()].flat().slice(0, 50).join(", ") || undefined
      const fields = { revision: revisions.latest.number, lost }
      host.services.log.always(lost === undefined ? "info" : "warning", "stored settings merged", fields)
    }
  })

  /** Only changes on this node are held back. The change of a peer applies in any case. */
  private obstaclesIn(next: LoadedSettings["settings"]): Effect.Effect<ReadonlyArray<KeyError>> {
    return addedTlsErrors(this.inForce.loaded.settings, next)
  }

  private rebased(base: LoadedSettings): Effect.Effect<SettingsInForce, SettingsInvalid> {
    const { leftOut, revision } = this.inForce
    if (leftOut.length > 0) return usableSettings(base, [this.revisions.latest], this.errorsOf)
    return Effect.mapBoth(Effect.fromResult(withStored(base, revision.values)), {
      onSuccess: (loaded) => ({ base, loaded, revision, leftOut }),
      onFailure: (errors) =>
        new SettingsInvalid({ errors: errors.map((one) => `with the stored settings: ${errorLine(one)}`) })
    })
  }

  private readonly apply = Effect.fnUntraced(
    { self: this },
    function* (this: NodeSettings, revision: Revision, checked: ReturnType<NodeSettings["check"]>) {
      const former = this.inForce
      const loaded = yield* Effect.mapError(checked, (errors) => ({ errors, wasUndone: false }))
      const foreseen = yield* this.foresee(loaded, revision.values)
      const refusals = yield* this.give(loaded)
      if (refusals.length > 0) {
        yield* this.give(former.loaded)
        return yield* Effect.fail({ errors: refusals.map((message) => ({ key: "", message })), wasUndone: true })
      }
      this.inForce = { base: former.base, loaded, revision, leftOut: [] }
      this.attempt = { revision, foreseen, errors: [], wasUndone: false }
      this.host.services.log.always("info", "stored settings applied", { revision: revision.number })
      this.logCosts(foreseen)
    }
  )

  /** Returns the errors of the parts that have refused the settings. */
  private give({ settings }: LoadedSettings): Effect.Effect<ReadonlyArray<string>> {
    return Effect.matchCause(this.host.change(settings), {
      onSuccess: ({ faults }) => faults,
      onFailure: (cause) => [`applying the settings failed: ${String(Cause.squash(cause))}`]
    })
  }

  private readonly errorsOf = guarded((settings) =>
    Effect.flatMap(checksCode, ({ nodeErrors, portsOf }) => {
      const missing = this.host.builtIn.uploads.missingIn(settings)
      return missing.length > 0 ? Effect.succeed(missing) : nodeErrors(settings, portsOf(this.host))
    })
  )

  /** The effects also name the changed keys that this node takes from its own file, environment or flags. */
  private foresee(loaded: LoadedSettings, values: StoredValues): Effect.Effect<Foreseen> {
    return Effect.gen({ self: this }, function* () {
      const { base, revision } = this.inForce
      const foreseen = yield* (yield* effectsCode).foreseeEffects(this.host, loaded.settings)
      const overridden = [...values].flatMap(([key, value]) => {
        const origin = JSON.stringify(revision.values.get(key)) === JSON.stringify(value)
          ? undefined
          : fixedAt(base, key)
        return origin === undefined ? [] : [`keeps ${key} of ${origin}`]
      })
      return { ...foreseen, effects: [...foreseen.effects, ...overridden] }
    })
  }

  private outcomeOf(state: NodeOutcome["state"], foreseen: Foreseen, errors: ReadonlyArray<string>): NodeOutcome {
    return { node: this.name, state, ...foreseen, faults: errors }
  }

  private get noteApplied(): Effect.Effect<void> {
    const { engine, services: { settings } } = this.host
    const { base, loaded, revision } = this.inForce
    return engine === undefined || revision === noRevision
      ? Effect.void
      : writeApplied(settings.node.dataDir, revision.id, base.settings, loaded.settings)
  }

  /** After SIGHUP or the revision of another node, only the log can tell what was deleted here. */
  private logCosts({ costs = [] }: Foreseen): Preview {
    const preview = previewOf(costs)
    for (const { text } of preview.costs.filter(isLoss)) {
      this.host.services.log.always("warning", "the new settings delete data", { effect: text })
    }
    return preview
  }

  private logErrors(): void {
    const { log } = this.host.services
    const fields = { revision: this.revisions.latest.number, reason: this.errors.join("; ") }
    if (this.mode !== "on") {
      // A recovery broker or a former worker gets its settings complete, with the stored ones.
      if (this.inForce.base.sources.length === 0) return
      const effect = "Stored authentication and access rules are not in force either."
      return log.warning("stored settings ignored", { ...fields, effect }, settingsNotApplied)
    }
    log.error("stored settings not applied", {
      ...fields,
      effect: insteadOfLatest(this.inForce),
      remedy: "remove the cause, or remove the setting with: emqttd ctl config unset KEY"
    }, settingsNotApplied)
  }

  private exclusively<A, E>(effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return this.turn.withPermit(Effect.uninterruptible(effect))
  }
}
