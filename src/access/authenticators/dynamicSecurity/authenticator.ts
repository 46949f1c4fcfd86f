// The authenticator "dynamic_security": the clients in the file of Mosquitto's plugin of that name. Only a client with
// the right password learns that its user is disabled or bound to another client id.
import { Effect } from "effect"
import { inTimeSlices } from "../../../base/otp/inSlices.ts"
import { insecureSetup } from "../../../metrics/generalAlerts.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { type Authenticator, type AuthResult, deny } from "../../authentication/Authenticator.ts"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import type { PasswordChecks } from "../../authentication/passwords/PasswordChecks.ts"
import { unsupported } from "../../authentication/passwords/verifyPassword.ts"
import { type Client, parseDynamicSecurity } from "../../dynamicSecurity/parseDynamicSecurity.ts"
import { readText } from "../../readText.ts"
import { passwordFileAuthenticator } from "../passwordFile/authenticator.ts"
import { isReadableByAll } from "../readLineFile.ts"

/** Returns why this user may not connect with this client id. */
const refusalOf = ({ clientId: bound, isDisabled }: Client, clientId: string): string | undefined =>
  isDisabled
    ? "the user is disabled"
    : bound !== undefined && bound !== clientId
    ? "the user is bound to another client id"
    : undefined

export const dynamicSecurityAuthenticator = (
  name: string,
  clients: ReadonlyMap<string, Client>,
  passwords: PasswordChecks
): Authenticator => {
  const users = new Map(
    [...clients].flatMap(([user, { hash }]) => hash === undefined ? [] : [[user, { hash, superuser: false }] as const])
  )
  const byPassword = passwordFileAuthenticator(name, users, passwords)
  return {
    name,
    cacheable: true,
    check: (credentials) => {
      const client = credentials.userName === undefined ? undefined : clients.get(credentials.userName)
      const restrict = (result: AuthResult): AuthResult => {
        if (client === undefined || result._tag === "Deny") return result
        if (result._tag === "Ignore") {
          return deny(ReasonCode.BadUserNameOrPassword, "the user has no password")
        }
        const reason = refusalOf(client, credentials.clientId)
        return reason === undefined ? { ...result, clientId: client.clientId } : deny(ReasonCode.NotAuthorized, reason)
      }
      const result = byPassword.check(credentials)
      return Effect.isEffect(result) ? Effect.map(result, restrict) : restrict(result)
    },
    refusalOf: passwords.refusalOf,
    stillAllows: ({ clientId, userName }) => {
      const client = userName === undefined ? undefined : clients.get(userName)
      return client?.hash !== undefined && refusalOf(client, clientId) === undefined
    }
  }
}

const setting = "auth_dynamic_security.path"

export const makeAuthenticator: AuthenticatorFactory = Effect.fnUntraced(
  function* ({ auth_dynamic_security: { path } }, { log, passwords }) {
    const text = yield* Effect.mapError(readText(setting, path), (error) => [error])
    if (text === undefined) return yield* Effect.fail([`${setting}: not set`])
    const security = yield* inTimeSlices(parseDynamicSecurity(path, text))
    const errors = [...security.errors]
    for (const [user, { hash }] of security.clients) {
      const error = hash === undefined ? undefined : unsupported(hash)
      if (error !== undefined) errors.push(`${path}: user ${JSON.stringify(user)}: ${error}`)
    }
    if (errors.length > 0) return yield* Effect.fail(errors)
    for (const entry of security.warnings) {
      log.warning("an entry of this file has no effect", { file: path, entry }, insecureSetup)
    }
    if (yield* isReadableByAll(path)) {
      log.warning("password file can be read by everybody: chmod o-r", { file: path }, insecureSetup)
    }
    return dynamicSecurityAuthenticator(`dynamic_security ${path}`, security.clients, passwords)
  }
)
