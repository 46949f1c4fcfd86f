// Decides which credentials and access rules go with a device. It changes nothing.
// Any client can claim any client id. So credentials belong to a device because it has logged in with them. A name that
// only equals the client id counts if the device has never logged in.
import type { ClientCertificate } from "../../../access/certificates/ClientCertificates.ts"
import { authenticatorsOf } from "../../../config/anonymousAccess.ts"
import { authenticatorDeclarations } from "../../../config/sections/authentication.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { DeviceTraces, Login, RemovalItem } from "./api.ts"

export interface Known {
  readonly clientId: string
  readonly settings: Settings
  readonly logins: ReadonlyArray<Login>
  readonly others: DeviceTraces["others"]
  /** False if a node could not say who else uses the names. */
  readonly isComplete: boolean
  /** The issued certificates that have one of the names, also revoked ones. */
  readonly certificates: ReadonlyArray<ClientCertificate>
  /** The built-in users that have one of the names, or are bound to the client id. */
  readonly users: ReadonlyArray<{ readonly name: string; readonly clientId?: string | undefined }>
  /** The names that the operator wants to revoke in any case. */
  readonly wanted: ReadonlyArray<string>
}

export interface CredentialPlan {
  /** The names that are the device's alone. */
  readonly ownNames: ReadonlyArray<string>
  readonly users: ReadonlyArray<string>
  readonly certificates: ReadonlyArray<ClientCertificate>
  /** Own user names that only a ban can keep out. */
  readonly foreignUsers: ReadonlyArray<string>
  readonly changes: ReadonlyArray<RemovalItem>
  readonly kept: ReadonlyArray<RemovalItem>
}

export const namesIn = (logins: ReadonlyArray<Login>): ReadonlyArray<string> =>
  [
    ...new Set(logins.flatMap(({ certificate, user_name }) => [user_name ?? "", certificate?.name ?? ""]))
  ].filter((name) => name !== "")

export const planCredentials = (known: Known): CredentialPlan => {
  const { certificates, clientId, isComplete, logins, others, settings, users, wanted } = known
  const used = [...namesIn(logins), ...settings.auth_users.key === "client_id" ? [clientId] : []]
  const boundTo = (name: string) => users.find((user) => user.name === name)?.clientId
  const whyKept = (name: string): string | undefined => {
    if (wanted.includes(name)) return undefined
    const owner = boundTo(name)
    if (owner !== undefined) return owner === clientId ? undefined : `it is bound to the client id ${owner}`
    if (!used.includes(name) && logins.length > 0) {
      return `the device has logged in ${used.length > 0 ? `as ${used.join(" and ")}` : "without a user name"}`
    }
    const ids = new Set(others.flatMap((one) => one.name === name ? [one.client_id] : []))
    if (ids.size > 0) return `other devices use it, such as ${[...ids].slice(0, 5).join(", ")}`
    return isComplete || name === clientId ? undefined : "a node has not said whether other devices use it"
  }
  const whyOwn = (name: string): string =>
    used.includes(name)
      ? "the device has logged in with it"
      : boundTo(name) === clientId
      ? "it is bound to this client id"
      : name === clientId
      ? "it has the name of the device"
      : "you have named it"
  const changes: Array<RemovalItem> = []
  const kept: Array<RemovalItem> = []
  const goes = (kind: "user" | "certificate", name: string, what: string): boolean => {
    const reason = whyKept(name)
    if (reason !== undefined) kept.push({ kind, name, text: `The ${what} stays valid, because ${reason}.` })
    else changes.push({ kind, name, text: `${kind === "user" ? "Delete" : "Revoke"} the ${what}: ${whyOwn(name)}.` })
    return reason === undefined
  }
  const deleted = users.map(({ name }) => name).filter((name) => goes("user", name, `user ${name}`))
  const revoked = [...Map.groupBy(certificates.filter(({ revoked_at }) => revoked_at === null), ({ name }) => name)]
    .filter(([name, { length }]) => goes("certificate", name, `certificate ${name}${length > 1 ? ` (${length})` : ""}`))
    .flatMap(([, all]) => all)
  const ownNames = [...new Set([clientId, ...used, ...deleted])].filter((name) => whyKept(name) === undefined)
  const open = openLogins(known)
  return {
    ownNames,
    users: deleted,
    certificates: revoked,
    foreignUsers: open.some((type) => type !== "anonymous")
      ? ownNames.filter((name) => !deleted.includes(name) && logins.some(({ user_name }) => user_name === name))
      : [],
    changes,
    kept: [
      ...kept,
      ...open.map((name): RemovalItem => ({
        kind: "login",
        name,
        text: `The device may connect again. ${adviceFor(name)}`
      }))
    ]
  }
}

/** Returns the types of the authenticators that may still let the device in. */
const openLogins = ({ certificates, logins, settings, users }: Known): ReadonlyArray<string> => {
  if (logins.length === 0) return []
  const { access, listeners } = settings
  const links = new Set<string>(
    listeners.filter(({ enabled }) => enabled)
      .flatMap((one) => authenticatorsOf(settings, one))
  )
  const isIssued = ({ certificate, user_name }: Login) =>
    certificates.some(({ id, name }) => certificate ? id === certificate.id : name === user_name)
  const isBuiltIn = ({ user_name }: Login) =>
    [...links].some(checksUsers) &&
    users.some(({ name }) => name === user_name || settings.auth_users.key === "client_id")
  // The broker knows the authenticator only while the device is connected.
  const candidatesFor = (login: Login): ReadonlyArray<string> => {
    if (login.by !== undefined) {
      const type = login.by.split(" ")[0] ?? ""
      const isByCertificate = login.certificate !== undefined &&
        (type === "anonymous" || declarations.get(type)?.checks === "client_certificate")
      if (isByCertificate) return isIssued(login) ? [] : ["certificate"]
      return checksUsers(type) ? [] : [type]
    }
    if (logins.some(({ by, user_name }) => by !== undefined && user_name === login.user_name)) return []
    if (isBuiltIn(login) || isIssued(login)) return []
    const mayBeAnonymous = login.user_name === null || links.size === 1
    return [...links].filter((type) => type === "anonymous" ? mayBeAnonymous : !checksUsers(type))
  }
  const isOpenToAll = links.has("anonymous") && access.anonymous === "anywhere"
  return [...new Set([...logins.flatMap(candidatesFor), ...isOpenToAll ? ["anonymous"] : []])]
}

const declarations = new Map(Object.entries(authenticatorDeclarations))

const checksUsers = (type: string): boolean =>
  type.startsWith("SCRAM-") || declarations.get(type)?.checks === "stored_user"

const adviceFor = (type: string): string =>
  type === "anonymous"
    ? "The broker lets clients in without a password. Require a login for all clients."
    : declarations.get(type)?.howToRevoke ??
      `The broker cannot revoke a login of the back end "${type}". Delete the account there.`
