// The loop that renews certificates at two thirds of their lifetime: those of `[acme]` and those of the broker's own
// CA. The code for either is loaded only when it is needed.
import { Clock, Effect, Latch, type Scope } from "effect"
import { renewalTime } from "../../listener/renewedCertificates.ts"
import type { AcmeStatus, ManagedNode } from "../../manage/server/ManagedNode.ts"
import { errorMessage } from "../../std/errors.ts"
import type { LiveSettings } from "../LiveSettings.ts"
import type { Acme } from "./Acme.ts"

const hourMillis = 3_600_000

/** `useNew` makes the listeners look at their certificates. Returns a function that gives the state of ACME. */
export const startRenewal = Effect.fnUntraced(function* (
  node: ManagedNode,
  live: LiveSettings,
  useNew: Effect.Effect<void>
): Effect.fn.Return<() => AcmeStatus | undefined, never, Scope.Scope> {
  const { log, scheduler: { clock }, settings } = node.services
  const [changed, uploaded] = [Latch.makeUnsafe(), Latch.makeUnsafe()]
  let acme: Acme | undefined
  let ownAt = -Infinity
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
    if (settings.node.worker > 1 || !clock.isSystemSet || clock.now() - ownAt < hourMillis) return
    ownAt = clock.now()
    const now = yield* Clock.currentTimeMillis
    const isDue = [...node.listeners.expiries, ...node.httpExpiries].some(({ at, from, isFromAcme }) =>
      from !== undefined && !isFromAcme && renewalTime({ at, from }) <= now
    )
    if (!isDue || node.builtIn.uploads.size === 0) return
    yield* (yield* Effect.promise(() => import("./renewOwnCertificates.ts"))).renewOwnCertificates(node, now)
  })
  const step = Effect.gen(function* () {
    yield* renewOwn
    if (acme === undefined && live.current.acme.domains.length === 0) return hourMillis
    acme ??= new (yield* Effect.promise(() => import("./Acme.ts"))).Acme(node)
    return yield* acme.step()
  }).pipe(Effect.catchDefect((defect) =>
    Effect.sync(() => {
      log.error("renewal of certificates failed", { defect: errorMessage(defect) })
      return 60_000
    })
  ))

  yield* Effect.addFinalizer(() => acme?.closePort ?? Effect.void)
  yield* Effect.forkScoped(Effect.forever(Effect.gen(function* () {
    yield* changed.close
    yield* Effect.timeoutOption(changed.await, yield* step)
  })))
  yield* Effect.forkScoped(Effect.forever(Effect.all([uploaded.await, uploaded.close, useNew])))
  return () => acme?.status
})
