// Finds out who sends an HTTP request: an API key or an MQTT user, both by Basic authentication, a token, or a browser
// that is logged in, here or at a trusted proxy. Every request needs one of them, also on this machine, because behind a proxy every visitor looks
// local.
// No response says whether the name or the secret was wrong.
import { Buffer } from "node:buffer"
import { randomUUID } from "node:crypto"
import type { CheckAccessToken } from "../../access/accounts/LoginProvider.ts"
import { principalNameOf } from "../../access/accounts/Logins.ts"
import {
  type Authentication,
  type AuthenticationInForce,
  chainFor,
  credentialsKey
} from "../../access/authentication/Authentication.ts"
import { checkedUserName, type Credentials, type Verdict } from "../../access/authentication/Authenticator.ts"
import type { Bans } from "../../access/bans/Bans.ts"
import type { ApiKey } from "../../access/keys/ApiKey.ts"
import { withToken } from "../../access/rules/clientClaims.ts"
import { nobodyKnown, type RuleFile, type Subject } from "../../access/rules/Rule.ts"
import { isMisplaced } from "../../access/tenants/isMisplaced.ts"
import type { Tenants } from "../../access/tenants/Tenants.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import type { ClientHooks } from "../../broker/connection/ConnectionServices.ts"
import type { HttpRemote } from "../../broker/http/HttpServer.ts"
import { proxyPrincipalName } from "../../broker/http/proxyLogin.ts"
import { mountpointFor } from "../../broker/session/mountpoint.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { callerIsTold, insecureSetup } from "../../metrics/generalAlerts.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import { httpClientId, inTenant, type Principal, refusalOfTenant } from "../Principal.ts"
import type { Parts } from "../server/NodeParts.ts"
import { basicCredentials, bearerToken, type KnownPrincipals, type KnownPrincipalsParts } from "./KnownPrincipals.ts"
import { hasTokenOf, loginsOf, refuseCookie } from "./loginCookie.ts"
import { isLoginToken } from "./LoginTokens.ts"
import { isReading, refuseAmbientLogin } from "./pageGuard.ts"
import { errorResponse } from "./responses.ts"
import { isListenerChosen, usersMayCall, whyNoUsers } from "./usersOverHttp.ts"

export interface IdentifyParts extends KnownPrincipalsParts {
  readonly known: KnownPrincipals
  readonly node: Parts<"features" | "nodeSettings">
  readonly authentication: AuthenticationInForce
  readonly bans: Pick<Bans, "refusal">
  readonly counters: Counters
  readonly log: EventLog
  readonly tenants: Tenants
  readonly clientHooks: ClientHooks
}

/** The check of a request whose response is still streamed. */
interface Recheck {
  readonly ageMillis: number
}

export type IdentifyPrincipal = (
  request: Request,
  remote: HttpRemote,
  recheck?: Recheck
) => Promise<Principal | Response>

/** The credentials of a suspended or removed tenant are right, but give no right. */
export const identifyPrincipal = (parts: IdentifyParts): IdentifyPrincipal => {
  const identify = checkCredentials(parts)
  return async (request, remote, recheck) => {
    await parts.logins.provider.value?.recheck(request)
    const found = await identify(request, remote, recheck)
    return found instanceof Response || found.tenant === undefined
      ? found
      : refuseTenant(parts.tenants, found.tenant) ?? found
  }
}

export const refuseTenant = (tenants: Tenants, tenant: Principal["tenant"]): Response | undefined => {
  const refusal = refusalOfTenant(tenants, tenant)
  return refusal === undefined
    ? undefined
    : errorResponse(403, "Forbidden", `The credentials are right, but ${refusal}.`)
}

const checkCredentials = (parts: IdentifyParts): IdentifyPrincipal => {
  const { authentication, bans, keys, known, settings } = parts
  // Requests with the same credentials share one check. So one wrong password, which never causes a pause, cannot fill the
  // queue of checks.
  const checks = new Map<string, ReturnType<typeof principalWithPassword>>()
  const check = (chain: Authentication, credentials: Credentials, isOpen: boolean) => {
    const same = `${isOpen} ${credentialsKey(credentials)}`
    const begin = () => principalWithPassword(parts, chain, credentials, isOpen).finally(() => checks.delete(same))
    return getOrInsert(checks, same, begin)
  }
  return async (request, remote, recheck) => {
    const { usersOf } = settings().http
    const unauthorized = (message: string) => withAdvice(message + adviceForProxy(request, remote), parts)
    const header = request.headers.get("authorization")
    if (header === null) {
      return principalOfBrowser(parts, request, remote, recheck) ??
        unauthorized("This request needs credentials.")
    }
    const token = bearerToken(header)
    if (token !== undefined) {
      const key = parts.tokens.find(token, Date.now())
      if (key !== undefined) return unlessBanned(bans, key, remote)
      if (isLoginToken(token)) return unauthorized("The token is not valid, or it has expired.")
      const checkToken = parts.logins.provider.value?.accessTokens()
      if (checkToken !== undefined) return principalWithToken(parts, { token, checkToken, request }, remote)
      return unauthorized("The token is not valid. The API accepts tokens of a provider only with sso.audience.")
    }
    const basic = basicCredentials(header)
    if (basic === undefined) return unauthorized("The Authorization header has no Basic credentials.")
    const { name, secret } = basic
    const { address } = remote
    // With tenants, only the login shows whose name it is.
    const isNameKnown = authentication.tenantGate?.isInUse !== true || keys.find(name) !== undefined
    const names = isNameKnown
      ? { clientId: httpClientId(name), userName: name }
      : { clientId: undefined, userName: undefined }
    if (bans.refusal({ ...names, address }) !== undefined) return banned()
    const now = Date.now()
    const key = keys.check(name, secret, now)
    // Wrong guesses by others at this address do not lock out a known principal.
    const isKnown = known.withSecret(basic, address) !== undefined
    if (key !== undefined && isKnown) return principalWithKey(key, remote)
    const credentials: Credentials = {
      // A client may have one connection, but a program may send several requests at the same time.
      clientId: randomUUID(),
      assigned: true,
      userName: name,
      password: Buffer.from(secret),
      address,
      listener: usersOf,
      certificateName: undefined,
      certificateSubject: undefined,
      protocolVersion: 5,
      isRecheck: isKnown || recheck !== undefined
    }
    // Guesses over HTTP and MQTT count together, for each address.
    const chain = chainFor(authentication, usersOf)
    if (chain.pauseOf(credentials) !== undefined) return tooManyFailures(settings(), "from this address")
    if (key !== undefined) return principalWithKey(key, remote)
    // The password is not checked then, so the response cannot confirm a guess.
    const closed = usersMayCall(settings())
      ? whyNoUsers(settings(), isListenerChosen(parts.node.nodeSettings.inForce.loaded), address)
      : undefined
    const isUser = keys.find(name) === undefined
    if (isUser && closed !== undefined) {
      parts.log.about(address, "warning", "HTTP login refused", { reason: closed, peer: address }, callerIsTold)
    }
    const user = isUser && closed === undefined ? await check(chain, credentials, recheck !== undefined) : undefined
    if (user === "busy") {
      return errorResponse(503, "Busy", "The source of users or a plugin does not respond at the moment.", {
        "retry-after": "1"
      })
    }
    if (user !== undefined && "reasonCode" in user) {
      const { reason, reasonForClient = reason } = user
      parts.log.about(address, "warning", "HTTP login refused", { reason, peer: address }, callerIsTold)
      return errorResponse(403, "Forbidden", `The credentials are right, but ${reasonForClient}.`)
    }
    if (user !== undefined) known.remember(basic, address, user)
    else if (isKnown) known.forget(basic, address)
    const refusal = user && authentication.refusalOfUser?.(user.subject)
    if (refusal !== undefined) return errorResponse(403, "Forbidden", `The password is right, but ${refusal.reason}.`)
    // The authenticator may know the principal by other names than the one in the request, and bans apply to those too.
    if (user !== undefined) return bans.refusal({ ...user.subject, address }) === undefined ? user : banned()
    chain.countGuess(credentials, credentialsKey(credentials))
    return closed === undefined
      ? unauthorized("The name or the password is wrong, or the key has expired.")
      : withAdvice(`This is no valid API key, and MQTT users cannot log in: ${closed} (http.users_of).`, parts, false)
  }
}

export const tooManyFailures = ({ authentication }: Settings, source: string): Response => {
  const seconds = Math.ceil(authentication.failurePauseMillis / 1000)
  const message = `There were too many wrong passwords ${source}. Try again in ${seconds} seconds.`
  return errorResponse(429, "TooManyFailures", message, { "retry-after": String(seconds) })
}

/** nginx passes on the password of its own login, and oauth2-proxy can add a token. */
const adviceForProxy = ({ headers }: Request, remote: HttpRemote): string =>
  headers.has("authorization") && remote.proxyLogin(false)?._tag === "Person"
    ? " The header Authorization takes precedence over the login by proxy, so the proxy must not send its own."
    : ""

const loginAdvice = ({ node, settings }: Pick<IdentifyParts, "node" | "settings">): string =>
  node.features.flatMap(({ login }) => login?.advice(settings()) ?? []).map((advice) => ` ${advice}`).join("")

const withAdvice = (message: string, parts: IdentifyParts, hasUsers = usersMayCall(parts.settings())): Response => {
  const users = !hasUsers ? "" : " To publish and receive, the name and password of an MQTT user also work."
  return errorResponse(
    401,
    "Unauthorized",
    `${message} Send an API key as user name and password (Basic authentication). ` +
      `"emqttd ctl keys add NAME" makes one.${users}${loginAdvice(parts)}`,
    { "www-authenticate": `Basic realm="emqttd", charset="UTF-8"` }
  )
}

/** Nobody can guess a token, so a refused one does not count as a wrong password. */
const principalWithToken = async (
  { bans, counters, known, log, node, settings, tenants }: IdentifyParts,
  { checkToken, request, token }: { checkToken: CheckAccessToken; request: Request; token: string },
  remote: HttpRemote
): Promise<Principal | Response> => {
  const found = await checkToken(token)
  if (found._tag === "Person") {
    const tenant = found.tenant === undefined ? undefined : tenants.keyOf(found.tenant)
    const refusal = found.tenant === undefined ? undefined : refuseTenant(tenants, tenant)
    const person = { ...found, tenant }
    known.noteToken(token, refusal === undefined ? person : undefined)
    return refusal ?? principalOfPerson(bans, person, remote)
  }
  known.noteToken(token, undefined)
  const { _tag, reason } = found
  counters.http_tokens_refused_total++
  log.about(remote.address, "warning", "access token refused", { reason, peer: remote.address }, callerIsTold)
  if (_tag === "NoRole") return errorResponse(403, "Forbidden", `The token is valid, but ${reason}.`)
  if (_tag === "Unavailable") {
    return errorResponse(503, "Busy", `The token cannot be checked: ${reason}.`, { "retry-after": "5" })
  }
  const message = `The token is refused: ${reason}.${adviceForProxy(request, remote)}${loginAdvice({ node, settings })}`
  return errorResponse(401, "Unauthorized", message, {
    "www-authenticate": `Bearer realm="emqttd", error="invalid_token"`
  })
}

/** The broker does not learn when a login ends at the proxy. So a stream has to pass the proxy again after this time. */
const proxyStreamMillis = 15 * 60_000

/** A person to whom the proxy's headers give no role can still log in with an account. */
const principalOfBrowser = (
  parts: IdentifyParts,
  request: Request,
  remote: HttpRemote,
  recheck: Recheck | undefined
): Principal | Response | undefined => {
  const login = remote.proxyLogin(parts.tenants.wereUsed)
  if (login?._tag === "Person") {
    if (recheck !== undefined && recheck.ageMillis >= proxyStreamMillis) return undefined
    return refuseAmbientLogin(request, parts.settings().http) ??
      principalOfPerson(parts.bans, { name: proxyPrincipalName(login.name), role: login.role }, remote)
  }
  const withCookie = principalWithCookie(parts, request, remote)
  if (login === undefined || withCookie !== undefined) return withCookie
  parts.counters.http_proxy_logins_refused_total++
  const fields = { reason: login.reason, peer: remote.address }
  if (login.isUnsafe) parts.log.warning("the proxy passes on the login headers of its clients", fields, insecureSetup)
  else parts.log.warning("login by proxy refused", fields, callerIsTold)
  return errorResponse(401, "ProxyLoginRefused", login.reason)
}

const principalOfPerson = (
  bans: IdentifyParts["bans"],
  { name, role, tenant }: Pick<Principal, "name" | "role" | "tenant">,
  { address }: HttpRemote
): Principal | Response => {
  const subject = { ...nobodyKnown(httpClientId(name)), owner: name, address, superuser: true }
  return refuseBannedAccount(bans, address) ?? inTenant({ name, role, subject, mountpoint: "" }, tenant)
}

/** Returns undefined if the request has no valid cookie, or only reads and lacks its token. */
const principalWithCookie = (
  { bans, logins }: IdentifyParts,
  request: Request,
  remote: HttpRemote
): Principal | Response | undefined => {
  const [login] = loginsOf(logins, request)
  if (login === undefined) return undefined
  const { holder, secret } = login
  if (isReading(request) && !hasTokenOf(secret, request)) return undefined
  const { address } = remote
  const refusal = refuseCookie(secret, request)
  if (holder.by === "key") return refusal ?? unlessBanned(bans, holder, remote)
  const [name, role] = [principalNameOf(holder), holder.role]
  if (holder.by === "link") {
    const subject = { ...nobodyKnown("http:login-link"), address, superuser: true }
    return refusal ?? { name, role, subject, mountpoint: "" }
  }
  return refusal ?? principalOfPerson(bans, { name, role, tenant: holder.tenant }, remote)
}

/** Bans of addresses apply to accounts. The ban of an MQTT user with the same name does not. */
export const refuseBannedAccount = (bans: IdentifyParts["bans"], address: string): Response | undefined =>
  bans.refusal({ clientId: undefined, userName: undefined, address }) && banned()

const unlessBanned = (bans: IdentifyParts["bans"], key: ApiKey, remote: HttpRemote): Principal | Response => {
  const refusal = bans.refusal({ clientId: httpClientId(key.name), userName: key.name, address: remote.address })
  return refusal === undefined ? principalWithKey(key, remote) : banned()
}

const banned = (): Response =>
  errorResponse(403, "Forbidden", "This user or address is banned. `emqttd ctl bans` lists the bans.")

const principalWithKey = ({ name, role, tenant, topics }: ApiKey, { address }: HttpRemote): Principal =>
  inTenant({
    name: `key ${name}`,
    role,
    keyName: name,
    subject: {
      ...nobodyKnown(httpClientId(name)),
      owner: `key ${name}`,
      address,
      superuser: topics.length === 0,
      rules: topics.length === 0 ? undefined : onlyTopics(name, topics)
    },
    mountpoint: ""
  }, tenant)

/** The rules of a publisher key with topic filters: it may publish there and do nothing else. */
const onlyTopics = (name: string, topics: ReadonlyArray<string>): RuleFile => {
  const rule = { who: { _tag: "All" }, qos: 7, retain: undefined, line: 0 } as const
  return {
    file: `API key ${name}`,
    dialect: "first_match",
    rules: [
      {
        ...rule,
        effect: "allow",
        // The role lets a publisher subscribe only to the reply of a request.
        action: "pubsub",
        topics: topics.map((filter) => ({ filter, exact: false, placeholders: "none" }))
      },
      { ...rule, effect: "deny", action: "pubsub", topics: undefined }
    ]
  }
}

/** An MQTT user has the same rights as on the listener `http.users_of`. `isOpen`: its response is being streamed. */
const principalWithPassword = async (
  { authentication, clientHooks, settings }: IdentifyParts,
  chain: Authentication,
  credentials: Credentials,
  isOpen: boolean
): Promise<Principal | MqttRefusal | "busy" | undefined> => {
  const { listeners } = settings()
  const { address, listener: name, userName: givenName = "" } = credentials
  const listener = listeners.find((one) => one.name === name)
  if (listener === undefined) return undefined
  const verdict = await resultOf(chain, credentials)
  if (verdict._tag === "Deny") return isTemporary(verdict.reasonCode) ? "busy" : undefined
  const userName = checkedUserName(credentials, verdict)
  // A client that may connect without a password has no rights here. Otherwise a deleted key would still be let in.
  if (userName === undefined || verdict.by === "anonymous") return undefined
  const clientId = verdict.clientId ?? httpClientId(givenName)
  const { by, rules, superuser } = verdict
  const subject = { clientId, userName, address, listener: name, certificateName: undefined, superuser, rules, by }
  const identity = authentication.tenantGate?.identify({ ...verdict, userName, listener: name, certificate: undefined })
  const placed = identity !== undefined && "reasonCode" in identity
    ? identity
    : await pastPlugins(authentication, clientHooks, { ...withToken(subject, verdict), ...identity }, isOpen)
  if ("reasonCode" in placed) return isTemporary(placed.reasonCode) ? "busy" : placed
  const { tenant } = placed
  const mountpoint = tenant === undefined ? mountpointFor(listener.mountpoint, clientId, userName) : ""
  if (mountpoint === undefined) return undefined
  // The settings may have changed while the request waited.
  if (isMisplaced(authentication, placed, undefined)) return "busy"
  return authentication.tenantGate?.refusalAt(placed, mountpoint) ??
    inTenant({ name: `user ${placed.userName}`, role: "user", subject: placed, mountpoint }, tenant)
}

/** Asks `onConnect`. Like a connected client, an open stream is not checked again, unless a plugin names its tenant. */
const pastPlugins = async (
  { tenantGate }: AuthenticationInForce,
  { connecting }: ClientHooks,
  subject: Subject,
  isOpen: boolean
): Promise<Subject | MqttRefusal> => {
  const named = connecting === null || (isOpen && tenantGate?.needsPlugin(subject) !== true)
    ? undefined
    : await new Promise<MqttRefusal | string | undefined>((resolve) =>
      connecting(subject, (refusal, tenant) => resolve(refusal ?? tenant))
    )
  const result = typeof named === "object" ? named : tenantGate?.afterPlugins(subject, named) ?? subject
  return "reasonCode" in result ? result : { ...subject, ...result }
}

const isTemporary = (reasonCode: number): boolean =>
  reasonCode === ReasonCode.ServerBusy || reasonCode === ReasonCode.ServerUnavailable

const resultOf = (chain: Authentication, credentials: Credentials): Promise<Verdict> =>
  new Promise((resolve) => {
    const result = chain.ask(credentials, resolve)
    if (result._tag !== "Awaited") resolve(result)
  })
