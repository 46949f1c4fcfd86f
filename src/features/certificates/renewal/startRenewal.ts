// The loop that renews certificates at two thirds of their lifetime: those of `[acme]` and those of the broker's own
// CA. The code for either is loaded only when it is needed.
import { Clock, Effect, Latch, type Scope } from "effect"
import { stageOf } from "../../../access/certificates/rotations.ts"
import { untilBeat } from "../../../base/otp/beats.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { renewalFailing } from "../../../broker/listener/alerts.ts"
import { needsSuccessor, readRenewed } from "../../../broker/listener/renewedCertificates.ts"
import { uploadsFolder } from "../../../config/guard/filesFolder.ts"
import { listenersExamined } from "../../../manage/listeners/examinedInForce.ts"
import { defect as defectAlert } from "../../../metrics/generalAlerts.ts"
import type { Acme } from "./Acme.ts"
import type { RenewalFailure, RenewalStatus, RenewingNode } from "./RenewalStatus.ts"

const hourMillis = 3_600_000
const retryMillis = 60_000
/** The system clock may be set or corrected at any time. */
const lookMillis = 10_000

export const startRenewal = Effect.fnUntraced(
  function* (node: RenewingNode): Effect.fn.Return<RenewalStatus["Service"], never, Scope.Scope> {
    const { live } = node
    const { currentSettings: settings, log, scheduler: { clock } } = node
    const [changed, uploaded] = [Latch.makeUnsafe(), Latch.makeUnsafe()]
    let acme: Acme | undefined
    let ownAt = -Infinity
    let failures: ReadonlyArray<RenewalFailure> = []
    let knownSteps = ""
    // The restore of an older backup leaves the folder as it is. Listeners still follow its steps, so the store has to.
    for (const upload of readRenewed(uploadsFolder(settings.node))) {
      const { uploads } = node.builtIn
      if (stageOf(upload.name) !== undefined && uploads.find(upload.name) === undefined) uploads.put(upload)
    }
    node.builtIn.uploads.follow(() => {
      changed.openUnsafe()
      uploaded.openUnsafe()
    })
    live.afterChange(({ isReload }) => {
      acme?.onChange(isReload)
      ownAt = -Infinity
      return changed.open
    })

    const renewOwn = Effect.gen(function* () {
      // The workers of a node have the same listeners.
      if (settings.node.worker > 1 || !clock.isSystemSet) return
      const now = yield* Clock.currentTimeMillis
      const isDue = listenersExamined(node).flatMap(({ expiries }) => expiries).some(({ at, from, isFromAcme }) =>
        from !== undefined && !isFromAcme && needsSuccessor({ at, from }, now)
      )
      // A step of a rotation may demand another CA, whose key may arrive later.
      const names = node.builtIn.uploads.all().map(({ name }) => name)
      const steps = names.some(stageOf) ? names.join() : ""
      if (steps !== knownSteps) [knownSteps, ownAt] = [steps, -Infinity]
      if ((!isDue && steps === "") || names.length === 0) return void (failures = [])
      // A certificate of another CA stays due. A step of the clock ends the pause.
      if (Math.abs(now - ownAt) < (failures.length > 0 ? retryMillis : hourMillis)) return
      ownAt = now
      const { renewOwnCertificates } = yield* Effect.promise(() => import("./renewOwnCertificates.ts"))
      const found = yield* renewOwnCertificates(node, now)
      for (const { file, reason } of found) {
        const isKnown = failures.some((one) => one.file === file && one.reason === reason)
        if (!isKnown) log.error("certificate not renewed", { certificate: file, reason }, renewalFailing)
      }
      failures = found
    })
    const step = Effect.gen(function* () {
      yield* renewOwn
      if (acme === undefined && live.current.acme.domains.length === 0) return untilBeat(clock.now(), lookMillis)
      acme ??= new (yield* Effect.promise(() => import("./Acme.ts"))).Acme(node)
      return yield* acme.step()
    }).pipe(Effect.catchDefect((defect) =>
      Effect.sync(() => {
        log.error("renewal of certificates failed", { defect: errorMessage(defect) }, defectAlert)
        return 60_000
      })
    ))

    yield* Effect.addFinalizer(() => acme?.closePort ?? Effect.void)
    yield* Effect.forkScoped(Effect.forever(Effect.gen(function* () {
      yield* changed.close
      yield* Effect.timeoutOption(changed.await, yield* step)
    })))
    yield* Effect.forkScoped(Effect.forever(Effect.all([uploaded.await, uploaded.close, node.reloadCertificates])))
    return { acmeStatus: () => acme?.status, renewalFailures: () => failures }
  }
)
