// The parts that a test needs to make one authenticator. They include counters and a log, which the test may ignore.
import type { AuthenticatorParts } from "../../src/access/authentication/AuthenticatorFactory.ts"
import { PasswordChecks } from "../../src/access/authentication/passwords/PasswordChecks.ts"
import { defaultSettings } from "../../src/config/Settings.ts"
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
