// Makes the authentication chains from the settings, at the start and at each reload. New chains replace the former
// ones at once. An invalid chain is never used. The connections and files of a former chain are closed when no
// client waits for its result any more.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Exit, Scope } from "effect"
import {
  Authentication,
  type AuthenticationInForce,
  type AuthenticationOptions
} from "../../access/authentication/Authentication.ts"
import type { Authenticator } from "../../access/authentication/Authenticator.ts"
import type { AuthenticatorParts } from "../../access/authentication/AuthenticatorFactory.ts"
import { FailureGuard } from "../../access/authentication/FailureGuard.ts"
import { makeAllAuthenticators, unknownClientReason } from "../../access/authentication/makeAuthenticators.ts"
import { hashCapacity } from "../../access/authentication/passwords/hashCapacity.ts"
import { PasswordChecks } from "../../access/authentication/passwords/PasswordChecks.ts"
import { checksUserNames } from "../../config/anonymousAccess.ts"
import type { Settings } from "../../config/Settings.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { ProgramParts } from "../ProgramParts.ts"

export const startAuthentication = Effect.fn("startAuthentication")(function* (
  settings: Settings,
  services: Omit<AuthenticatorParts, "passwords">
) {
  const run = Effect.runForkWith(yield* Effect.context<never>())
  const fork = (effect: Effect.Effect<void>): () => void => {
    const fiber = run(effect)
    return () => fiber.interruptUnsafe()
  }
  const passwords = new PasswordChecks(settings.authentication, services.counters, {
    capacity: hashCapacity(settings.node.workers),
    onOverload: services.onOverload
  })
  const guard = new FailureGuard(settings.authentication, services)
  const load = { waiting: 0 }
  const parts: AuthenticatorParts = { ...services, passwords, first: (yield* ProgramParts).authenticator }
  const { counters, log, now, onOverload } = services
  const shared = { counters, log, now, onOverload, guard, fork }
  const optionsOf = (from: Settings, listener?: string) => ({
    ...from.authentication,
    ...shared,
    unknownClientReason: unknownClientReason(from, listener)
  })
  const make = (from: Settings) => makeChains(from, parts, (listener) => ({ ...optionsOf(from, listener), load }))
  let made = yield* make(settings)
  const inForce: AuthenticationInForce = { chain: made.chain, byListener: made.byListener, guard }
  /**
   * If a reload adds listeners and their authenticators cannot be made, the new listeners refuse everybody. The
   * authenticators that stay in force were not meant for them.
   */
  const refuseOnNewListeners = (next: Settings): void => {
    const isOther = commonSettingsOf(next) !== made.commonSettings
    const added = next.listeners.filter(({ authentication, name }) =>
      (isOther || authentication.length > 0) && !made.listeners.has(name)
    )
    if (added.length === 0) return
    const options = optionsOf(next)
    const closed = added.map(({ name }) => [name, new Authentication([closedAuthenticator(name)], options)] as const)
    inForce.byListener = new Map([...made.byListener, ...closed])
  }
  yield* Effect.addFinalizer(() => made.close)
  yield* made.begin
  return {
    inForce,
    passwords,
    checksUserNames: () => made.checksUserNames || parts.first !== undefined,
    /** Clears the results that the chains remember, because users have changed. */
    forget: () => {
      for (const chain of [made.chain, ...made.byListener.values()]) chain.forget()
    },
    /** Makes the chains of other settings for a dry run. They end with the scope. */
    tryOut: (next: Settings) => Effect.acquireRelease(make(next), ({ close }) => close),
    /** If the new settings have an error, the former chain stays in force. */
    reload: (next: Settings) =>
      make(next).pipe(
        Effect.tapError(() => Effect.sync(() => refuseOnNewListeners(next))),
        Effect.flatMap((fresh) => {
          const former = made
          made = fresh
          inForce.chain = fresh.chain
          inForce.byListener = fresh.byListener
          const chains = [former.chain, ...former.byListener.values()]
          let left = chains.length
          for (const chain of chains) chain.retire(() => --left === 0 && void fork(former.close))
          guard.change(next.authentication)
          return Effect.andThen(fresh.begin, passwords.change(next.authentication))
        })
      )
  }
})

/** Makes the common chain and those of the listeners, in a scope of their own. */
const makeChains = Effect.fnUntraced(
  function* (from: Settings, parts: AuthenticatorParts, optionsFor: (listener?: string) => AuthenticationOptions) {
    const scope = yield* Scope.make()
    const close = Scope.close(scope, Exit.void)
    const { background, byListener, common } = yield* makeAllAuthenticators(from, parts).pipe(
      Effect.provideService(Scope.Scope, scope),
      Effect.provide(NodeFileSystem.layer),
      Effect.onError(() => close)
    )
    const makeChain = (authenticators: ReadonlyArray<Authenticator>, listener?: string) =>
      new Authentication(authenticators, optionsFor(listener))
    return {
      chain: makeChain(common),
      byListener: new Map([...byListener].map(([name, authenticators]) => [name, makeChain(authenticators, name)])),
      listeners: new Set(from.listeners.map(({ name }) => name)),
      commonSettings: commonSettingsOf(from),
      checksUserNames: checksUserNames(from),
      begin: Effect.forEach(background, (work) => Effect.forkIn(work, scope), { discard: true }),
      close
    }
  }
)

/** The settings of listeners that have no authenticators of their own. */
const commonSettingsOf = ({ access, authentication }: Settings): string =>
  JSON.stringify([authentication.links, access.anonymous])

const closedAuthenticator = (listener: string): Authenticator => ({
  name: `listeners.${listener}.authentication`,
  cacheable: false,
  check: () => ({
    _tag: "Deny",
    reasonCode: ReasonCode.ServerUnavailable,
    reason: `the authentication of listener ${listener} is not in force: the log of the last reload says why`
  })
})
