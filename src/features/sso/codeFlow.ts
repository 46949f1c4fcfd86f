// Logs a browser in by the code flow of OpenID Connect. The page asks for the provider's URL, and goes there. The
// provider sends the browser to the callback page, which returns to the dashboard. That one posts the response.
// The tab keeps the verifier in between, in the storage of its origin. So any node can finish the login, a stranger
// cannot fill a table, and neither another site nor another port can slip in a login of its own.
import { Effect, Predicate } from "effect"
import { personIsTold } from "../../access/alerts.ts"
import { makeSecret } from "../../access/keys/ApiKey.ts"
import { networkKey } from "../../base/platform/addresses.ts"
import { refusalOfTenant } from "../../manage/Principal.ts"
import { type Fields, isObject, jsonOfBody } from "../../manage/server/readJsonBody.ts"
import { replaceLogin } from "../../manage/web/dashboard/login.ts"
import { html, htmlPage } from "../../manage/web/htmlPage.ts"
import { refuseBannedAccount } from "../../manage/web/identifyPrincipal.ts"
import { errorResponse } from "../../manage/web/responses.ts"
import type { SiteRequest, SiteServices } from "../../manage/web/SiteRequest.ts"
import { harmlessLimit, setupProblem } from "../../metrics/generalAlerts.ts"
import type { Tally } from "../../metrics/ledger/Tally.ts"
import { grantedRole } from "./personOf.ts"
import { hasDashboardClient } from "./settings/sso.ts"
import { reportFailure } from "./ssoClientOf.ts"
import { SsoFailed } from "./SsoFailed.ts"
import { type Sso, SsoService } from "./SsoService.ts"
import { isRedirectUri, noRoleReason, withoutRefreshToken } from "./ssoTexts.ts"

export interface BegunLogin {
  readonly url: string
  readonly verifier: string
}

/** Strangers send these bodies. The codes of Microsoft Entra have about 2 KB. */
const maxBodyBytes = 16_384
/** The logins that wait for the provider. Other networks have a reserve above it. */
const maxWaiting = 32

interface FlowServices extends SiteServices {
  /** The logins that wait for the provider, by network. */
  readonly waiting: Tally<string>
}

type Step = (body: Fields, redirectUri: string, sso: Sso) => Promise<Response>

const takeStep = async ({ counters, log, node, settings, waiting }: FlowServices, asked: SiteRequest, step: Step) => {
  if (!hasDashboardClient(settings().sso)) return errorResponse(404, "NotFound", "Single sign-on is not set up.")
  const { address } = asked.remote
  const banned = refuseBannedAccount(node.bans, address)
  if (banned !== undefined) return banned
  const bytes = new Uint8Array(await asked.request.arrayBuffer())
  const body = bytes.length > maxBodyBytes ? undefined : jsonOfBody(bytes)
  if (!isObject(body) || !isRedirectUri(body["redirect_uri"])) {
    return errorResponse(400, "Invalid", "Expected a redirect_uri that ends in /sso/callback.")
  }
  const sso = await Effect.runPromise(node.extensions.load(SsoService))
  const network = networkKey(address)
  if (!waiting.admits(network, 1, maxWaiting)) {
    counters.sso_logins_refused_total++
    log.warning("login refused: too many wait", { peer: address, limit: "logins by single sign-on" }, harmlessLimit)
    return errorResponse(503, "Busy", "Too many logins wait for the provider. Try again.", { "retry-after": "1" })
  }
  waiting.add(network, 1)
  return step(body, body["redirect_uri"], sso).finally(() => waiting.add(network, -1))
}

/** The reason may name hosts and files, so strangers do not get it. */
const unavailable = (): Response =>
  errorResponse(503, "Unavailable", `Single sign-on does not work at the moment. "emqttd ctl alerts list" says why.`)

export const beginLogin = (site: FlowServices, asked: SiteRequest): Promise<Response> =>
  takeStep(site, asked, async ({ asks_again }, redirectUri, sso) => {
    const client = await sso.client()
    if (client instanceof SsoFailed) return unavailable()
    const verifier = makeSecret()
    const begun: BegunLogin = { url: await client.loginUrl({ redirectUri, verifier }, asks_again === true), verifier }
    return Response.json(begun, { headers: { "cache-control": "no-store" } })
  })

export const finishLogin = (site: FlowServices, asked: SiteRequest): Promise<Response> =>
  takeStep(site, asked, async ({ response, verifier }, redirectUri, sso) => {
    const { counters, log, node, settings } = site
    if (!Predicate.isString(response) || !Predicate.isString(verifier) || !/^[\w-]{43}$/.test(verifier)) {
      return errorResponse(400, "Invalid", "Expected the response of the provider, and the verifier of the login.")
    }
    const peer = asked.remote.address
    const refuse = (reason: string, person?: string) => {
      counters.sso_logins_refused_total++
      log.warning("login refused", { reason, person, peer }, personIsTold)
      return errorResponse(403, "Forbidden", `You are not logged in: ${reason}.`)
    }
    const atBegin = settings().sso
    const client = await sso.client()
    if (client instanceof SsoFailed) return unavailable()
    const result = await client.redeem({ redirectUri, verifier }, response)
    if (result instanceof SsoFailed) {
      if (result.kind === "refused") return refuse(result.message)
      reportFailure(node, result)
      return unavailable()
    }
    // The record names the provider in force.
    if (settings().sso.issuer !== atBegin.issuer) return refuse("the provider has just changed")
    const { name, tenant: tenantName } = result.person
    const role = grantedRole(result.person, node.builtIn.tenants.wereUsed)
    if (role === undefined) return refuse(noRoleReason(result), name)
    const tenant = tenantName === undefined ? undefined : node.builtIn.tenants.keyOf(tenantName)
    const closed = tenantName === undefined ? undefined : refusalOfTenant(node.builtIn.tenants, tenant)
    if (closed !== undefined) return refuse(closed, name)
    if (result.tokens.refreshToken === undefined) {
      log.warning("single sign-on gets no refresh token", withoutRefreshToken(atBegin), setupProblem)
    }
    counters.sso_logins_total++
    log.info("login by single sign-on", { person: name, role, tenant: tenantName, peer })
    const headers = await replaceLogin(site, asked, "person", () => sso.people.open(result, role, tenant))
    return new Response(null, { status: 204, headers })
  })

/** These pass the response on to features/sso/dashboard/. A test login runs in another tab than its form. */
const toLoginPage = `sessionStorage.setItem("emqttd-sso-response", location.search); location.replace("../")`
const toForm = `new BroadcastChannel("emqttd-sso-test").postMessage(location.search); close()`

export const callbackPage = ({ url }: SiteRequest): Response =>
  url.searchParams.get("state")?.startsWith("test.")
    ? htmlPage("emqttd", html`<p>The form shows the result of the test. You can close this tab.</p>`, {
      script: toForm
    })
    : htmlPage("emqttd", html`<p><a href="../">Go on to the dashboard</a></p>`, { script: toLoginPage })
