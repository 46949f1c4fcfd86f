// The authenticator "certificate" allows a client if the listener has verified its certificate. The client gets the
// name in the certificate as its user name. It allows no client without a verified certificate, and gives no other user
// name.
import { Effect } from "effect"
import { InputError } from "../../../std/InputError.ts"
import { ignore } from "../../authentication/Authenticator.ts"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import { NamePattern } from "../../rules/NamePattern.ts"

export const makeAuthenticator: AuthenticatorFactory = Effect.fnUntraced(function* (settings) {
  const { commonNameRegex, listeners } = settings.auth_certificate
  const names = commonNameRegex === "" ? undefined : NamePattern.parse(commonNameRegex)
  if (names instanceof InputError) return yield* Effect.fail([`auth_certificate.common_name_regex: ${names.reason}`])
  /** These listeners use the certificate's subject as user name. */
  const bySubject = new Set(settings.listeners.flatMap((one) => one.certificateAs === "user_name_dn" ? [one.name] : []))
  const lets = (listener: string, name: string | undefined): name is string =>
    name !== undefined && name !== "" && (listeners.length === 0 || listeners.includes(listener)) &&
    (names === undefined || names.matches(name) === true)
  return {
    name: "certificate",
    cacheable: false,
    check: ({ certificateName, certificateSubject, listener }) => {
      if (!lets(listener, certificateName)) return ignore
      if (!bySubject.has(listener)) return { _tag: "Allow", superuser: false, userName: certificateName }
      if (certificateSubject === undefined || certificateSubject === "") return ignore
      return { _tag: "Allow", superuser: false, userName: certificateSubject }
    },
    stillAllows: ({ certificateName, listener }) => lets(listener, certificateName)
  }
})
