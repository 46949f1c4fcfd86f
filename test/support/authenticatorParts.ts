// The parts that a test needs to make one authenticator. They include counters and a log, which the test may ignore.
import { Effect } from "effect"
import type { AuthenticatorParts } from "../../src/access/authentication/AuthenticatorFactory.ts"
import { makeAllAuthenticators } from "../../src/access/authentication/makeAuthenticators.ts"
import { PasswordChecks } from "../../src/access/authentication/passwords/PasswordChecks.ts"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { EventLog } from "../../src/metrics/EventLog.ts"

export const authenticatorParts = (change: Partial<AuthenticatorParts> = {}): AuthenticatorParts => {
  const counters = change.counters ?? new Counters()
  return {
    counters,
    log: new EventLog(() => {}, () => 0, 1),
    now: () => 0,
    users: { find: () => undefined },
    passwords: new PasswordChecks(defaultSettings.authentication, counters),
    ...change
  }
}

/** Makes the authenticators of `authentication.links`. */
export const makeAuthenticators = (settings: Settings, parts: AuthenticatorParts) =>
  Effect.map(makeAllAuthenticators(settings, parts), ({ common }) => common)
