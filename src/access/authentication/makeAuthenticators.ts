// Makes the authenticators from the settings, in the order of the chain. Either all are made, or none and every error
// is reported. Their connections and files are closed with the scope.
import { Data, Effect } from "effect"
import { checksUserNames } from "../../config/anonymousAccess.ts"
import type { AuthenticatorType, Settings } from "../../config/Settings.ts"
import { Counters } from "../../metrics/Counters.ts"
import { EventLog } from "../../metrics/EventLog.ts"
import { addressRefusal, anonymousAuthenticator } from "../authenticators/anonymousAuthenticator.ts"
import { authenticatorModules } from "../authenticators/authenticatorModules.ts"
import { tenantUsersAuthenticator } from "../authenticators/tenantUsersAuthenticator.ts"
import type { Authenticator, Credentials } from "./Authenticator.ts"
import type { AuthenticatorFactory, AuthenticatorParts } from "./AuthenticatorFactory.ts"
import { PasswordChecks } from "./passwords/PasswordChecks.ts"

/** Each error is one line: `auth_jwt.key_file: no such file`, `etc/passwd:7: no ":"`. */
export class AuthenticationInvalid
  extends Data.TaggedError("AuthenticationInvalid")<{ readonly errors: ReadonlyArray<string> }> {
  /** EX_CONFIG of sysexits.h. */
  readonly exitCode = 78
  override get message(): string {
    return this.errors.join("\n")
  }
}

/**
 * Returns the listeners that do not use `authentication.links`. They include closed listeners, because `emqttd ctl` can
 * open them.
 */
const withOwnAuthentication = ({ listeners }: Settings) =>
  listeners.filter(({ authentication }) => authentication.length > 0)

/**
 * The listeners share one authenticator for each type, so a file is read once and a database has one pool of
 * connections.
 */
export const makeAllAuthenticators = Effect.fn("makeAllAuthenticators")(
  function* (settings: Settings, parts: AuthenticatorParts) {
    const made = new Map<AuthenticatorType, Authenticator>()
    const errors: Array<string> = []
    const own = withOwnAuthentication(settings)
    for (const type of new Set([settings.authentication.links, ...own.map((one) => one.authentication)].flat())) {
      if (type === "anonymous") continue
      const loaded = yield* Effect.promise<{ makeAuthenticator: AuthenticatorFactory }>(authenticatorModules[type])
      yield* loaded.makeAuthenticator(settings, parts).pipe(
        Effect.map((authenticator) => made.set(type, authenticator)),
        Effect.catch((lines) => Effect.sync(() => errors.push(...lines)))
      )
    }
    if (errors.length > 0) return yield* new AuthenticationInvalid({ errors })
    const { first } = parts
    const takesNames = first === undefined && !checksUserNames(settings)
    const anonymous = (isAlone: boolean) => anonymousAuthenticator(settings.access.anonymous, isAlone, takesNames)
    const chain = (types: ReadonlyArray<AuthenticatorType>): ReadonlyArray<Authenticator> => [
      ...first === undefined ? [] : [first],
      ...types.flatMap((type) =>
        type === "anonymous" ? anonymous(types.length === 1 && first === undefined) : made.get(type) ?? []
      )
    ]
    const isDefault = settings.authentication.links.every((type) => type === "anonymous") && first === undefined
    return {
      background: [...made.values()].flatMap(({ background }) => background ?? []),
      common: [...isDefault ? tenantUsersAuthenticator(settings, parts) : [], ...chain(settings.authentication.links)],
      byListener: new Map(own.map(({ authentication, name }) => [name, chain(authentication)]))
    }
  }
)

/**
 * For `emqttd check`: finds errors in the settings and files of the authenticators. An authenticator sends no request
 * when it is made.
 */
export const checkAuthenticators = (settings: Settings) => {
  const counters = new Counters()
  const parts = {
    counters,
    passwords: new PasswordChecks(settings.authentication, counters),
    users: { find: () => undefined },
    log: new EventLog(() => {}, () => 0, 1),
    now: () => 0
  }
  return Effect.scoped(makeAllAuthenticators(settings, parts))
}

/**
 * Explains to the operator why an unknown client was refused. `listener` is set if the listener has its own
 * authenticators.
 */
export const unknownClientReason = ({ access, authentication, listeners }: Settings, listener?: string) => {
  const setting = listener === undefined ? "authentication.links" : `listeners.${listener}.authentication`
  const types = listeners.find(({ name }) => name === listener)?.authentication ?? authentication.links
  const unknown = `no authenticator of ${setting} (${types.join(", ")}) knows this client`
  const anonymous = types.includes("anonymous") ? `${unknown}, and ${addressRefusal(access.anonymous)}` : unknown
  const noCommonName = `. Its certificate has no common name. To log in by another name, set certificate_as of the ` +
    `listener to user_name_san or user_name_dn, and no auth_certificate.common_name_regex`
  return ({ certificateName, certificateSubject, userName }: Credentials): string =>
    (userName === undefined ? anonymous : unknown) +
    (types.includes("certificate") && certificateSubject !== undefined && !certificateName ? noCommonName : "")
}
