// The common part of the authenticators with a database: it finds the user, and this code compares the password.
// Checking an unknown user takes as long as checking a wrong password. The next authenticator then decides about that
// user. An empty password is never right. The superuser query runs only after the right password.
import { Effect } from "effect"
import { InputError } from "../../base/std/InputError.ts"
import type { AuthSqlSettings, Settings } from "../../config/Settings.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import {
  type Authenticator,
  type AuthenticatorFailure,
  authenticatorFailure,
  type AuthResult,
  checkedUserName,
  type Credentials,
  type Deny,
  deny,
  ignore,
  noUserName,
  unknownUser,
  wrongPassword
} from "../authentication/Authenticator.ts"
import type { AuthenticatorFactory, RulesFactory } from "../authentication/AuthenticatorFactory.ts"
import {
  fingerprintOf,
  type KeptLogin,
  noSuperuser,
  userHasChanged,
  userIsGone,
  withoutPassword
} from "../authentication/KeptLogin.ts"
import { type PasswordChecks, tooBusy } from "../authentication/passwords/PasswordChecks.ts"
import type { Backend, BackendFailure, MakeBackend, UserRow } from "../backends/Backend.ts"
import {
  decoyFor,
  parsePasswordForm,
  type PasswordForm,
  passwordForms,
  verifyStoredPassword
} from "../backends/PasswordForm.ts"
import { type Names, passwordText } from "../backends/placeholders.ts"
import { rulesOfRows } from "../backends/rulesOfRows.ts"
import { FetchedSource } from "../rules/FetchedRules.ts"
import type { Subject } from "../rules/Rule.ts"
import { withTenant } from "../tenants/namedTenant.ts"

export const namesOf = (credentials: Omit<Credentials, "protocolVersion" | "listener">): Names => ({
  clientId: credentials.clientId,
  userName: credentials.userName,
  address: credentials.address,
  certificateName: credentials.certificateName,
  certificateSubject: credentials.certificateSubject,
  password: passwordText(credentials.password)
})

const noPassword: Deny = { ...wrongPassword, reason: "no password" }

const otherClientId = deny(ReasonCode.ClientIdentifierNotValid, "the database spells this client id in another way")

/** If the back end is busy, the client is told so. `authentication.on_failure` decides about all other failures. */
export const denyWhenBusy = (result: Effect.Effect<AuthResult, BackendFailure | AuthenticatorFailure>) =>
  Effect.catch(
    result,
    (failure): Effect.Effect<AuthResult, AuthenticatorFailure> =>
      failure._tag === "AuthenticatorFailure"
        ? Effect.fail(failure)
        : failure.kind === "busy"
        ? Effect.succeed(deny(ReasonCode.ServerBusy, failure.message))
        : Effect.fail(authenticatorFailure(failure.message))
  )

const fingerprintOfUser = ({ password, salt, tenants, userName }: UserRow): string =>
  fingerprintOf([password, salt, userName, [...new Set(tenants)].map(String).sort()])

/** If the query for the user needs the password, the query for superusers can still show that the user is gone. */
const lookUp = Effect.fnUntraced(function* (backend: Backend, login: KeptLogin) {
  const { credentials, fingerprint, isListed, superuser, userName } = login
  const names = namesOf(credentials)
  const findsUser = fingerprint !== undefined && backend.repeats.findUser
  if (findsUser) {
    const user = yield* backend.findUser(names)
    if (user === undefined) return userIsGone
    if (fingerprintOfUser(user) !== fingerprint) return userHasChanged
  }
  if (!backend.repeats.isSuperuser || !(superuser || (!findsUser && isListed === true))) return undefined
  const flag = yield* backend.isSuperuser({ ...names, userName })
  if (superuser) return flag === true ? undefined : noSuperuser
  return flag === undefined ? userIsGone : undefined
})

export const databaseAuthenticator = (backend: Backend, hash: PasswordForm, checks: PasswordChecks): Authenticator => {
  const { repeats, tenants } = backend
  let decoy = decoyFor(hash, undefined)
  const verify = (
    form: Exclude<PasswordForm, { readonly _tag: "InQuery" }>,
    user: UserRow,
    password: Uint8Array
  ) =>
    Effect.mapError(
      verifyStoredPassword(form, user, password, checks),
      ({ message }) => authenticatorFailure(`${backend.name}: ${message}`)
    )
  return {
    name: backend.name,
    cacheable: true,
    tenantSource: tenants?.source,
    lookUp: (login) => Effect.mapError(lookUp(backend, login), ({ message }) => authenticatorFailure(message)),
    check: (credentials) => {
      const { password, userName } = credentials
      // The original emqttd does not ask about a client that gives neither a user name nor a password.
      if (userName === undefined && password === undefined) return noUserName
      const names = namesOf(credentials)
      return denyWhenBusy(Effect.gen(function* () {
        if (hash._tag === "InQuery" && (names.password === undefined || names.password === "")) return ignore
        const user = yield* backend.findUser(names)
        if (user === undefined) {
          // A query that compares the password finds no row for a wrong password either.
          if (hash._tag === "InQuery") return ignore
          const unknown = !backend.checksUserName ? ignore : userName === undefined ? noUserName : unknownUser
          if (decoy === undefined || password === undefined) return unknown
          const busy = yield* verify(hash, decoy, password)
          return typeof busy === "string" ? tooBusy(busy) : unknown
        }
        if (hash._tag !== "InQuery") {
          if (password === undefined || password.length === 0) return noPassword
          const right = yield* verify(hash, user, password)
          if (typeof right === "string") return tooBusy(right)
          decoy ??= decoyFor(hash, user)
          if (!right) return wrongPassword
        }
        if (user.clientId !== undefined && user.clientId !== credentials.clientId) return otherClientId
        const claimed = backend.checksUserName ? userName : undefined
        const checked = user.userName === undefined ? claimed : user.userName ?? undefined
        // The query uses the checked user name. Otherwise a client that was found by its client id could claim the name
        // of a superuser.
        const verified = checkedUserName(credentials, { userName: checked })
        const flag = yield* backend.isSuperuser({ ...names, userName: verified })
        const superuser = flag === true
        const login: KeptLogin = {
          credentials: withoutPassword(credentials),
          userName: verified,
          superuser,
          fingerprint: repeats.findUser ? fingerprintOfUser(user) : undefined,
          isListed: flag !== undefined
        }
        const allowed = { _tag: "Allow", superuser, userName: checked, login } as const
        return tenants === undefined
          ? allowed
          : withTenant(allowed, user.tenants ?? [], tenants.setting, tenants.source)
      }))
    }
  }
}

type DatabaseTable = Pick<AuthSqlSettings, "aclOnFailure" | "aclRefreshMillis" | "passwordHash" | "poolSize">

/** Makes the exports of a database's module. If one row of a client's access rules has an error, none of them counts. */
export const fromDatabase = <Table extends DatabaseTable>(
  tableOf: (settings: Settings) => Table,
  makeBackend: MakeBackend<Table>
): { readonly makeAuthenticator: AuthenticatorFactory; readonly makeRules: RulesFactory } => ({
  makeAuthenticator: Effect.fnUntraced(function* (settings, parts) {
    const backend = yield* makeBackend(tableOf(settings), parts)
    const key = `auth_${backend.name}.password_hash`
    const hash = parsePasswordForm(tableOf(settings).passwordHash)
    if (hash === undefined) return yield* Effect.fail([`${key}: expected ${passwordForms}`])
    // Otherwise a client would be let in with any password.
    if (hash._tag === "InQuery" && !backend.checksPassword) {
      return yield* Effect.fail([`${key}: "in_query" needs %P in auth_query`])
    }
    return databaseAuthenticator(backend, hash, parts.passwords)
  }),
  makeRules: Effect.fnUntraced(function* (settings, parts, known) {
    const { findRules, name } = yield* makeBackend(tableOf(settings), parts)
    const { aclOnFailure: onFailure, aclRefreshMillis: refreshMillis, poolSize: fetches } = tableOf(settings)
    const find = Effect.fnUntraced(function* ({ address, certificateName, clientId, userName }: Subject) {
      const names = { address, certificateName, clientId, userName, certificateSubject: undefined, password: undefined }
      const rules = rulesOfRows(name, yield* findRules(names))
      return rules instanceof InputError ? yield* Effect.fail({ message: `${name}: ${rules.reason}` }) : rules
    })
    return new FetchedSource({ name, find, onFailure, refreshMillis, fetches, known, parts })
  })
})
