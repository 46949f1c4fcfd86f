// `[auth_http]`: an HTTP service that decides who may connect, who is a superuser, and what clients may do. The
// requests are the original's auth_req, super_req and acl_req.
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { allowedTenants } from "../../grants.ts"
import {
  addressText,
  choice,
  duration,
  hiddenText,
  integer,
  pemFile,
  secretHeaders,
  size,
  text,
  trueOrFalse
} from "../../settingCodecs.ts"
import { shownParameter } from "../../shownAddress.ts"
import { setting } from "../../table.ts"
import { authenticatorType, backendFields } from "../authenticatorType.ts"

const url = addressText("an http:// or https:// address", (value) => value === "" || /^https?:\/\/\S+$/i.test(value))
const responseFormats = ["auto", "status", "go_auth", "emqx4", "emqx5"] as const
const method = choice(["post", "get", "json"])
const params = hiddenText(
  "parameters as in name=%u,other=%c",
  undefined,
  (value) => value.split(",").map(shownParameter).join(",")
)

export const declaration = authenticatorType({
  hasRules: true,
  explanation: `
    The authenticator and the rule source "http" ask an HTTP service. Parameters, paths and header values may have these
    placeholders: %u user name, %c client id, %P password, %a address, %l listener, %C common name and %d subject of the
    certificate. acl_req has %t topic, %A (1 subscribe, 2 publish), %q QoS and %r RETAIN, but not %P. %% is a percent
    sign. Values are escaped as their context requires.`,
  fields: {
    authReq: setting("auth_req", "Login URL", url, "")`
      The URL that decides whether a client may connect. 200 with an empty body or "ok" allows, and 4xx denies; the body
      "ignore" asks the next authenticator. The response may also be JSON with a "result": {"result": "allow", "deny" or
      "ignore", "is_superuser": …, "user_name": …, "acl": […], "expire_at": seconds}. A body that the broker does not
      understand is a failure (docs/reference/authentication.md#http).`,
    authReqMethod: setting("auth_req_method", "Login method", method, "post")`
      How the login request is sent: "post" (as a form), "get" (in the URL) or "json" (as a JSON body).`,
    authReqParams: setting("auth_req_params", "Login parameters", params, "clientid=%c,username=%u,password=%P")`
      The names and values of the parameters.`,
    responseFormat: setting("response_format", "Response format", choice(responseFormats), "auto")`
      How the broker reads the responses of the service. "auto": as auth_req describes. "status": the same, but 2xx with
      an unknown body allows, so the service must refuse with 4xx. "go_auth": only the text "ok" or the JSON {"ok": true}
      allows, as in mosquitto-go-auth. "emqx4": status 200 allows with any body but "ignore". "emqx5": only status 204,
      or 200 with the JSON "result" "allow", allows. "deny" denies, and any other response asks the next authenticator.`,
    tenantField: setting("tenant_field", "Field with the tenant", text("the name of a field"), "")`
      The field of the JSON response with the client's tenant, such as "tenant"; "" = none. A client is rejected if the
      response names no tenant or several.`,
    allowedTenants,
    superReq: setting("super_req", "Superuser URL", url, "")`
      The URL that tells whether a client is a superuser. Sent after an "allow". A response that would allow a login
      means yes, unless it has "is_superuser": false. "" = no request.`,
    superReqMethod: setting("super_req_method", "Superuser method", method, "post")`
      How the superuser request is sent: as in auth_req_method.`,
    superReqParams: setting("super_req_params", "Superuser parameters", params, "clientid=%c,username=%u")`
      The parameters of the superuser request.`,
    aclReq: setting("acl_req", "Access URL", url, "")`
      The URL that decides whether a client may publish or subscribe. For { type = "http" } in authorization.sources.
      The responses are those of auth_req, and "ignore" asks the next source.`,
    aclReqMethod: setting("acl_req_method", "Access method", method, "get")`
      How the access request is sent: as in auth_req_method.`,
    aclReqParams: setting(
      "acl_req_params",
      "Access parameters",
      params,
      "access=%A,username=%u,clientid=%c,ipaddr=%a,topic=%t"
    )`
      The parameters of the access request.`,
    headers: setting("headers", "Headers", secretHeaders, [])`
      Headers for every request: each as "name: value". The values are secret.`,
    ca: setting("ca", "CA certificates", pemFile, "")`
      A PEM file with the CAs that signed the service's certificate. "" = those of the system.`,
    proxyNearby: setting("proxy_nearby", "Use the proxy for nearby services", trueOrFalse, false)`
      Whether requests to a nearby service use the proxy. false: requests to a service on this machine or in the local
      network never use the proxy in HTTP_PROXY, because they contain passwords. Such a service has a loopback or
      private address, a name without a dot, or a name that ends in .local, .lan or .internal. true: they use the
      proxy, unless NO_PROXY names the service.`,
    timeoutMillis: setting("timeout", "Time limit", duration("100ms", "1m"), "3s")`
      Time limit for one response, {range}.`,
    poolSize: setting("pool_size", "Concurrent requests", integer(1, 1_000), 32)`
      Requests at the same time, {range}. The authenticator and the rule source have this number each.`,
    maxWaiting: setting("max_waiting", "Maximum waiting requests", integer(0, 1_000_000), 10_000)`
      Requests that may wait, {range}. Fewer logins wait if they could not be served in time. A further client gets
      CONNACK 0x89 Server busy (3.x: 3). For a further request of the rule source, acl_on_failure applies.`,
    maxAnswerBytes: setting("max_answer", "Maximum response size", size("1KiB", "1MiB"), "64KiB")`
      The largest response that the broker reads, {range}.`,
    breakerFailures: backendFields.breakerFailures,
    breakerRestMillis: setting("breaker_rest", "Pause after failures", duration("100ms", "10m"), "1s")`
      Length of the pause after failures, {range}. Then one request tests whether the service is back.`,
    aclOnFailure: setting("acl_on_failure", "When the service does not respond", choice(["deny", "ignore"]), "deny")`
      What happens if the rule source gets no response: "deny" or "ignore" (the next source is asked).`
  }
})

export type AuthHttpSettings = typeof declaration.defaults & Dialling
