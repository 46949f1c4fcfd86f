// Logs browsers in and out. A login needs the password of an account, a one-time link or an API key.
// A feature can add a `LoginMethod`.
import { Record } from "effect"
import {
  isTokenOf,
  linkHolder,
  type LocalHolder,
  type LoginHolder,
  loginMillis,
  type NewLogin,
  principalNameOf
} from "../../../access/accounts/Logins.ts"
import type { Settings } from "../../../config/Settings.ts"
import { tenantNameOf } from "../../../config/tenantNames.ts"
import { harmlessLimit } from "../../../metrics/generalAlerts.ts"
import { whyNoLocalLogins } from "../../feature/LoginMethod.ts"
import type { DashboardForms } from "../../feature/Management.ts"
import type { Principal, PrincipalRole } from "../../Principal.ts"
import { showsPayloads } from "../../server/NodeParts.ts"
import { isObject, jsonOfBody } from "../../server/readJsonBody.ts"
import { html, htmlPage } from "../htmlPage.ts"
import { cookieHeader, loginsOf, tokenHeader } from "../loginCookie.ts"
import { errorResponse } from "../responses.ts"
import type { SiteRequest, SiteServices } from "../SiteRequest.ts"
import { checkPassword } from "./checkPassword.ts"
import { settle } from "./settle.ts"

/** The information that the page needs before it asks the API. */
export interface Login extends DashboardForms {
  readonly name: string
  readonly role: PrincipalRole
  /** The tenant to which the login is limited. The operator's logins have neither this field nor the next. */
  readonly tenant?: string
  /** The endpoints that are open to tenants, such as "GET /api/v1/clients/:clientId". The role applies too. */
  readonly endpoints?: ReadonlyArray<string>
  /** The seconds that the page waits for each endpoint that may take long. */
  readonly waits?: Readonly<Record<string, number>>
  /** The CSRF token of this request, or "" if it is not that of the cookie. */
  readonly token: string
  readonly payloads: boolean
  /** Says from where clients may connect without a password. */
  readonly anonymous: Settings["access"]["anonymous"] | null
  /** The path of each listener, for those with WebSocket. */
  readonly paths: Readonly<Record<string, string>>
}

/** Returns the headers with the cookie and the token of a new login. It replaces the former one at this address. */
export const replaceLogin = async (
  services: SiteServices,
  asked: SiteRequest,
  by: LoginHolder["by"],
  open: () => NewLogin
) => {
  const { log, logins } = services
  for (const { isOwn, secret } of loginsOf(logins, asked.request)) if (isOwn) logins.end(secret)
  const { displaced, secret, token } = open()
  if (displaced !== undefined) {
    log.warning(
      "oldest login ended: too many",
      { of: principalNameOf({ by, name: displaced }) },
      harmlessLimit
    )
  }
  await settle(services.node)
  return { "set-cookie": cookieHeader(secret, loginMillis[by], asked), [tokenHeader]: token }
}

const openLogin = (services: SiteServices, asked: SiteRequest, holder: LocalHolder) =>
  replaceLogin(services, asked, holder.by, () => services.logins.open(holder))

/** Says for each way to log in whether the page offers it. */
export const loginMethods = ({ node: { features }, settings }: SiteServices): Response => {
  const ofFeatures = features.flatMap(({ login, name }) =>
    login === undefined ? [] : [[name, login.isOffered(settings())]]
  )
  const methods = { ...Object.fromEntries(ofFeatures), local: whyNoLocalLogins(features, settings()) === undefined }
  return Response.json(methods, { headers: { "cache-control": "no-store" } })
}

/** Returns undefined while accounts and keys may log in. */
export const refuseLocalLogin = ({ node, settings }: SiteServices): Response | undefined => {
  const reason = whyNoLocalLogins(node.features, settings())
  return reason === undefined
    ? undefined
    : errorResponse(403, "Forbidden", `${reason} "emqttd ctl dashboard" prints a link that logs you in.`)
}

/** Stores the token where dashboard/state/api.ts reads it. */
const storeToken = `localStorage.setItem("emqttd-token " + new URL(".", location).pathname, ` +
  `document.querySelector("meta[name=token]").content)`

export const openLink = async (services: SiteServices, asked: SiteRequest): Promise<Response> => {
  const { log, loginLinks } = services
  if (!loginLinks.use(asked.url.searchParams.get("token") ?? "")) {
    return htmlPage(
      "emqttd: the link does not work",
      html`
        <h1>This link does not work</h1>
        <p>It was used before, or it has expired. <code>emqttd ctl dashboard</code> prints another one.</p>
        <p><a href="./">Go to the dashboard</a></p>
      `,
      { status: 403 }
    )
  }
  log.info("login by link", { peer: asked.remote.address })
  const headers = await openLogin(services, asked, linkHolder)
  // A redirect would not work: if the link was on a page of another site, the browser would not send the cookie.
  return htmlPage("emqttd", html`<p>You are logged in. <a href="./">Go on</a></p>`, {
    head: html`
      <meta name="token" content="${headers[tokenHeader]}">
      <meta http-equiv="refresh" content="0;url=./">
    `,
    script: storeToken,
    headers
  })
}

/** Strangers send this body, so only a short one is parsed. */
const maxLoginBytes = 8_192

/** Returns undefined if the body has no password. */
export const logInWithPassword = async (services: SiteServices, asked: SiteRequest): Promise<Response | undefined> => {
  const bytes = new Uint8Array(await asked.request.arrayBuffer())
  const body = bytes.length > maxLoginBytes ? undefined : jsonOfBody(bytes)
  if (!isObject(body) || !("password" in body)) return undefined
  const { name, password } = body
  if (typeof name !== "string" || typeof password !== "string") {
    return errorResponse(400, "Invalid", "Expected a name and a password as text.")
  }
  const account = await checkPassword(services, { name, password }, asked)
  if (account instanceof Response) return account
  services.log.info("login with a password", { account: name, peer: asked.remote.address })
  return new Response(null, { status: 204, headers: await openLogin(services, asked, { by: "account", ...account }) })
}

export const logInWithKey = async (services: SiteServices, asked: SiteRequest, principal: Principal) => {
  const { keys, log } = services
  // A cookie or a token must not be able to prolong itself.
  const hasSecret = /^basic /i.test(asked.request.headers.get("authorization") ?? "")
  const key = hasSecret ? keys.find(principal.keyName ?? "") : undefined
  if (key === undefined) return errorResponse(403, "Forbidden", "A login needs the name and the secret of an API key.")
  log.info("login with a key", { key: key.name, peer: asked.remote.address })
  return new Response(null, { status: 204, headers: await openLogin(services, asked, { by: "key", ...key }) })
}

/** After single sign-on, the header Location names the page at which the browser logs out of the provider too. */
export const logOut = async (services: SiteServices, asked: SiteRequest): Promise<Response> => {
  const { logins, node } = services
  const found = loginsOf(logins, asked.request)
  const logOutAtProvider = logins.provider.value?.prepareLogout(found[0]?.secret ?? "")
  for (const { secret } of found) logins.end(secret)
  const [isStored, location] = await Promise.all([settle(node), logOutAtProvider?.()])
  const headers = { "set-cookie": cookieHeader("", 0, asked), ...location === undefined ? {} : { location } }
  if (isStored) return new Response(null, { status: 204, headers })
  const message = "You are logged out, but the store cannot write. After a restart a copy of the cookie may work again."
  return Response.json({ _tag: "Refused", message, code: "not_on_disk" }, { status: 409, headers })
}

export const describeLogin = async (
  { logins, node, settings }: SiteServices,
  { request }: SiteRequest,
  { name, role, tenant }: Principal
): Promise<Response> => {
  const { access, authentication: { links }, http, listeners } = settings()
  const token = request.headers.get(tokenHeader) ?? ""
  const forms: DashboardForms = Object.assign(
    {},
    ...node.features.map(({ management }) => management?.forms?.(settings()))
  )
  const own = {
    name,
    role,
    token: isTokenOf(loginsOf(logins, request)[0]?.secret ?? "", token) ? token : "",
    payloads: showsPayloads(node, role)
  }
  const login: Login = tenant === undefined
    ? {
      ...own,
      waits: (await node.api.definition()).declaredWaits(),
      anonymous: links.includes("anonymous") ? access.anonymous : null,
      paths: Object.fromEntries(listeners.map(({ name, path }) => [name, [path].flat()[0] ?? ""])),
      ...forms
    }
    : {
      ...own,
      tenant: tenantNameOf(tenant),
      endpoints: (await node.api.definition()).openToTenants(),
      anonymous: null,
      // The test client of a tenant reaches only this listener.
      paths: { [http.usersOf]: "" },
      ...Record.map(forms, () => ({}))
    }
  return Response.json(login, { headers: { "cache-control": "no-store" } })
}
