// The authenticator "certificate" allows a client if the listener has verified its certificate. The client gets the
// name in the certificate as its user name. It allows no client without a verified certificate, and gives no other user
// name.
import { Effect } from "effect"
import { InputError } from "../../../base/std/InputError.ts"
import { type Credentials, ignore } from "../../authentication/Authenticator.ts"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import { NamePattern } from "../../rules/NamePattern.ts"

export const makeAuthenticator: AuthenticatorFactory = Effect.fnUntraced(function* (settings) {
  const { commonNameRegex, listeners } = settings.auth_certificate
  const names = commonNameRegex === "" ? undefined : NamePattern.parse(commonNameRegex)
  if (names instanceof InputError) return yield* Effect.fail([`auth_certificate.common_name_regex: ${names.reason}`])
  const nameKinds = new Map(settings.listeners.map(({ certificateAs, name }) => [name, certificateAs]))
  // No name stands in for a missing one. So on one listener, a subject cannot pass for another device's common name.
  const needsCommonName = (listener: string): boolean =>
    names !== undefined || !["user_name_dn", "user_name_san"].includes(nameKinds.get(listener) ?? "")
  const lets = (listener: string, name = ""): boolean =>
    (listeners.length === 0 || listeners.includes(listener)) &&
    (name === "" ? !needsCommonName(listener) : names === undefined || names.matches(name) === true)
  const userNameOf = ({ certificateName, certificateSubject, isNameCertified, listener, userName }: Credentials) => {
    const kind = nameKinds.get(listener)
    if (kind === "user_name_san") return isNameCertified === true ? userName : undefined
    return kind === "user_name_dn" ? certificateSubject : certificateName
  }
  return {
    name: "certificate",
    cacheable: false,
    check: (credentials) => {
      const userName = userNameOf(credentials) ?? ""
      return userName !== "" && lets(credentials.listener, credentials.certificateName)
        ? { _tag: "Allow", superuser: false, userName }
        : ignore
    },
    stillAllows: ({ certificateName, listener }) => lets(listener, certificateName)
  }
})
