// `[auth_http]`: an HTTP service that decides who may connect, who is a superuser, and what clients may do. The
// requests are the original's auth_req, super_req and acl_req. Used by the authenticator and the source of access rules
// "http".
import type { Dialling } from "../../platform/outbound/addressGuard.ts"
import {
  addressText,
  choice,
  duration,
  hiddenText,
  integer,
  pemFile,
  secretHeaders,
  size,
  trueOrFalse
} from "../settingCodecs.ts"
import { section, setting } from "../table.ts"
import { shownParameter } from "../shownAddress.ts"

const url = addressText("an http:// or https:// address", (value) => value === "" || /^https?:\/\/\S+$/i.test(value))
const method = choice(["post", "get", "json"])
const params = hiddenText(
  "parameters as in name=%u,other=%c",
  undefined,
  (value) => value.split(",").map(shownParameter).join(",")
)

export const authHttp = section({
  isLive: true,
  explanation: `
    The authenticator and the rule source "http" ask an HTTP service. Parameters, paths and header values may have these
    placeholders: %u user name, %c client id, %P password, %a address, %l listener, %C common name and %d subject of the
    certificate. acl_req has %t topic, %A (1 subscribe, 2 publish), %q QoS and %r RETAIN, but not %P. %% is a percent
    sign. Values are escaped as their context requires.`,
  fields: {
    authReq: setting("auth_req", url, "")`
      The URL that decides whether a client may connect. 200 allows and 4xx denies; the body "ignore" asks the next
      authenticator. The response may also be JSON with a "result": {"result": "allow", "deny" or "ignore",
      "is_superuser": …, "user_name": …, "acl": […], "expire_at": seconds}.`,
    authReqMethod: setting("auth_req_method", method, "post")`
      "post" (as a form), "get" (in the URL) or "json" (as a JSON body).`,
    authReqParams: setting("auth_req_params", params, "clientid=%c,username=%u,password=%P")`
      The names and values of the parameters.`,
    superReq: setting("super_req", url, "")`
      Sent after an "allow". 200 = the client is a superuser, 4xx = it is not. "" = no request.`,
    superReqMethod: setting("super_req_method", method, "post")`
      As above.`,
    superReqParams: setting("super_req_params", params, "clientid=%c,username=%u")`
      As above.`,
    aclReq: setting("acl_req", url, "")`
      For { type = "http" } in authorization.sources. 200 allows, 4xx denies, and "ignore" asks the next source.`,
    aclReqMethod: setting("acl_req_method", method, "get")`
      As above.`,
    aclReqParams: setting("acl_req_params", params, "access=%A,username=%u,clientid=%c,ipaddr=%a,topic=%t")`
      As above.`,
    headers: setting("headers", secretHeaders, [])`
      Headers for every request, each as "name: value". The values are secret.`,
    ca: setting("ca", pemFile, "")`
      A PEM file with the CAs that signed the service's certificate. "" = those of the system.`,
    proxyNearby: setting("proxy_nearby", trueOrFalse, false)`
      false: requests to a service on this machine or in the local network never use the proxy in HTTP_PROXY, because
      they contain passwords. Such a service has a loopback or private address, a name without a dot, or a name that
      ends in .local, .lan or .internal. true: they use the proxy, unless NO_PROXY names the service.`,
    timeoutMillis: setting("timeout", duration("100ms", "1m"), "3s")`
      Time limit for one response, {range}.`,
    poolSize: setting("pool_size", integer(1, 1_000), 32)`
      Requests at the same time, {range}. The authenticator and the rule source have this number each.`,
    maxWaiting: setting("max_waiting", integer(0, 1_000_000), 10_000)`
      Requests that may wait, {range}. A further request fails.`,
    maxAnswerBytes: setting("max_answer", size("1KiB", "1MiB"), "64KiB")`
      Largest response, {range}.`,
    breakerFailures: setting("breaker_failures", integer(0, 1_000), 5)`
      After this number of failures in a row, the broker sends no requests for breaker_rest. {range}; 0 = never.`,
    breakerRestMillis: setting("breaker_rest", duration("100ms", "10m"), "10s")`
      Length of that pause, {range}.`,
    aclOnFailure: setting("acl_on_failure", choice(["deny", "ignore"]), "deny")`
      If the rule source gets no response: "deny" or "ignore" (the next source is asked).`
  }
})

export type AuthHttpSettings = typeof authHttp.defaults & Dialling
