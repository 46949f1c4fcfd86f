// The questions of the core that an extension answers. Unlike an observer, a decider changes what the broker does, so
// each question has one decider at most. It stays when the scope of its extension ends: the wills of a node that stops
// must not pass a plugin unchecked.
import { Effect, type Scope } from "effect"
import type { LoginProvider } from "../../access/accounts/LoginProvider.ts"
import type { Logins } from "../../access/accounts/Logins.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { ClientHooks, ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import type { Hooks } from "../../broker/publish/MessageHooks.ts"
import type { Marks, Router } from "../../broker/router/Router.ts"
import type { DeadLetterKeeper } from "../../broker/session/giveUp.ts"
import type { ResultsOf, RuleSessions } from "../../broker/session/rules/RuleSession.ts"
import type { TrafficRecorder } from "../../metrics/ledger/TenantTraffic.ts"
import { parts } from "./parts.ts"

/** Null takes a decider out, so that the question costs one comparison. One without null is set once. */
interface Decisions {
  /** May this client connect, and may it have these subscriptions? */
  readonly connecting: ClientHooks["connecting"]
  readonly subscribing: ClientHooks["subscribing"]

  /** The steps of `publish`, in their order. Each can change a message, refuse it, or let its publisher wait. */
  readonly receipts: Hooks["receipts"]
  readonly messages: Hooks["messages"]
  readonly sender: Hooks["sender"]
  readonly preparer: Hooks["preparer"]
  readonly payloads: Hooks["payloads"]
  /** Is a message kept from this subscriber, because it would go round? */
  readonly withholds: Router["withholds"]
  /** Does a message need its mark before it goes to other nodes? */
  readonly needsMark: Marks["concernsOthers"]

  /** Who keeps the deliveries that the broker gives up? */
  readonly deadLetters: DeadLetterKeeper

  /** What does the session of a message rule queue for a message? */
  readonly ruleResults: ResultsOf
  /** Does a new connection wait until the message rules have written the end of the former one? */
  readonly areRulesSplit: boolean
  /** Who has this login or token of an identity provider? */
  readonly loginProvider: LoginProvider
  /** What do the tenants use? */
  readonly tenantUsage: TrafficRecorder
}

type Question = keyof Decisions

export type SetDecider<Name extends Question> = (decider: Decisions[Name]) => void

export class Deciders {
  private readonly setters: { readonly [Name in Question]: SetDecider<Name> }
  private readonly claimed = new Set<Question>()

  constructor(services: ConnectionServices, ruleSessions: RuleSessions, logins: Logins) {
    const { clientHooks, deadLetters, ledger, pendingEnds, publish: { hooks }, router } = services
    this.setters = {
      connecting: (decider) => clientHooks.connecting = decider,
      subscribing: (decider) => clientHooks.subscribing = decider,
      receipts: (decider) => hooks.receipts = decider,
      messages: (decider) => hooks.messages = decider,
      sender: (decider) => hooks.sender = decider,
      preparer: (decider) => hooks.preparer = decider,
      payloads: (decider) => hooks.payloads = decider,
      withholds: (decider) => router.withholds = decider,
      needsMark: (decider) => router.marks.concernsOthers = decider,
      deadLetters: (decider) => deadLetters.keeper = decider,
      ruleResults: (decider) => ruleSessions.resultsOf.set(decider),
      areRulesSplit: (isSplit) => pendingEnds.areRulesSplit = isSplit,
      loginProvider: (decider) => logins.provider.set(decider),
      tenantUsage: (decider) => ledger.traffic.recorder.set(decider)
    }
  }

  /** The claim ends with the scope, so that an extension can be loaded again after a failure. */
  claim<Name extends Question>(name: Name): Effect.Effect<SetDecider<Name>, never, Scope.Scope> {
    const take = () => {
      invariant(!this.claimed.has(name), `one extension decides ${name}`)
      this.claimed.add(name)
      return this.setters[name]
    }
    return Effect.acquireRelease(Effect.sync(take), () => Effect.sync(() => this.claimed.delete(name)))
  }
}

/** Makes this extension the one that answers the question. Returns the function by which it sets its decider. */
export const decider = <Name extends Question>(name: Name) =>
  Effect.flatMap(parts("deciders"), ({ deciders }) => deciders.claim(name))

export const decide = <Name extends Question>(name: Name, by: Decisions[Name]) =>
  Effect.map(decider(name), (set) => set(by))

declare module "../server/NodeParts.ts" {
  interface CoreParts {
    readonly deciders: Deciders
  }
}
