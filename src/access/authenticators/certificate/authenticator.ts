// The authenticator "certificate" allows a client if the listener has verified its certificate. The client gets the
// name in the certificate as its user name. It allows no client without a verified certificate, and gives no other user
// name.
import { Effect } from "effect"
import { InputError } from "../../../std/InputError.ts"
import { type Authenticator, ignore } from "../../authentication/Authenticator.ts"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import { NamePattern } from "../../rules/NamePattern.ts"
import type { AuthCertificateSettings } from "./declaration.ts"

/** `bySubject` has the listeners that use the certificate's subject as user name. */
export const certificateAuthenticator = (
  { listeners }: AuthCertificateSettings,
  names: NamePattern | undefined,
  bySubject: ReadonlySet<string>
): Authenticator => {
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
}

export const makeAuthenticator: AuthenticatorFactory = (
  { auth_certificate: authCertificate, listeners }
) => {
  const { commonNameRegex } = authCertificate
  const names = commonNameRegex === "" ? undefined : NamePattern.parse(commonNameRegex)
  return names instanceof InputError
    ? Effect.fail([`auth_certificate.common_name_regex: ${names.reason}`])
    : Effect.succeed(certificateAuthenticator(
      authCertificate,
      names,
      new Set(listeners.flatMap(({ certificateAs, name }) => certificateAs === "user_name_dn" ? [name] : []))
    ))
}
