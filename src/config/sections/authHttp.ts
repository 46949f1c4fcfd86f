// `[auth_http]`: an HTTP service that decides who may connect, who is a superuser, and what clients may do. The
// requests are the original's auth_req, super_req and acl_req. Used by the authenticator "http" and the rule source
// "http".
import { Predicate, Redacted } from "effect"
import { isSecret, type Secret } from "../Secret.ts"
import {
  addressText,
  choice,
  codec,
  duration,
  filePath,
  hiddenText,
  integer,
  type SettingCodec,
  size,
  truth
} from "../settingCodecs.ts"
import { shownParameter } from "../shownAddress.ts"
import type { Fields } from "../table.ts"

export type RequestMethod = "post" | "get" | "json"

export interface AuthHttpSettings {
  /** "" = no request. */
  readonly authReq: string
  readonly authReqMethod: RequestMethod
  /** Such as "clientid=%c,username=%u". */
  readonly authReqParams: string
  readonly superReq: string
  readonly superReqMethod: RequestMethod
  readonly superReqParams: string
  readonly aclReq: string
  readonly aclReqMethod: RequestMethod
  readonly aclReqParams: string
  /** Each has the form "name: value". Secret. */
  readonly headers: ReadonlyArray<Secret>
  /** A PEM file; "" = the system's authorities. */
  readonly ca: string
  /** True if HTTP_PROXY of the environment also applies to a service on this machine or in the local network. */
  readonly proxyNearby: boolean
  /** Time limit for one answer, 100 ms to 1 min. */
  readonly timeoutMillis: number
  /** Requests at the same time, 1 to 1,000. */
  readonly poolSize: number
  /** Requests that may wait, 0 to 1,000,000. A further request fails. */
  readonly maxWaiting: number
  /** 1 KiB to 1 MiB. */
  readonly maxAnswerBytes: number
  /** After this number of failures in a row, requests pause for a while. 0 to 1,000; 0 = never. */
  readonly breakerFailures: number
  /** Length of that pause, 100 ms to 10 min. */
  readonly breakerRestMillis: number
  /** The decision of the rule source if there is no answer. */
  readonly aclOnFailure: "deny" | "ignore"
}

export const authHttpDefaults: AuthHttpSettings = {
  authReq: "",
  authReqMethod: "post",
  authReqParams: "clientid=%c,username=%u,password=%P",
  superReq: "",
  superReqMethod: "post",
  superReqParams: "clientid=%c,username=%u",
  aclReq: "",
  aclReqMethod: "get",
  aclReqParams: "access=%A,username=%u,clientid=%c,ipaddr=%a,topic=%t",
  headers: [],
  ca: "",
  proxyNearby: false,
  timeoutMillis: 3_000,
  poolSize: 32,
  maxWaiting: 10_000,
  maxAnswerBytes: 65_536,
  breakerFailures: 5,
  breakerRestMillis: 10_000,
  aclOnFailure: "deny"
}

const url = addressText("an http:// or https:// address", (value) => value === "" || /^https?:\/\/\S+$/i.test(value))
const method = choice(["post", "get", "json"])
const params = hiddenText(
  "parameters as in name=%u,other=%c",
  (value) => !value.includes("\0"),
  (value) => value.split(",").map(shownParameter).join(",")
)

const isHeaders = (value: unknown): value is ReadonlyArray<Secret> => Array.isArray(value) && value.every(isSecret)

/** The name of a header is shown, its value is hidden. */
export const secretHeaders: SettingCodec<ReadonlyArray<Secret>> = codec(
  `a list of "name: value"`,
  isHeaders,
  (input) => {
    const list: ReadonlyArray<unknown> = Array.isArray(input) ? input : [input]
    return list.every(Predicate.isString) ? list.map((one) => Redacted.make(one)) : undefined
  },
  (value) =>
    value.map((one) => Redacted.value(one).replace(/^([^:]*:)?.*$/s, (_, name = "") => `${name} ********`.trim())),
  true
)

export const authHttp: Fields<AuthHttpSettings> = {
  authReq: ["auth_req", url],
  authReqMethod: ["auth_req_method", method],
  authReqParams: ["auth_req_params", params],
  superReq: ["super_req", url],
  superReqMethod: ["super_req_method", method],
  superReqParams: ["super_req_params", params],
  aclReq: ["acl_req", url],
  aclReqMethod: ["acl_req_method", method],
  aclReqParams: ["acl_req_params", params],
  headers: ["headers", secretHeaders],
  ca: ["ca", filePath("a file")],
  proxyNearby: ["proxy_nearby", truth],
  timeoutMillis: ["timeout", duration({ minimum: "100ms", maximum: "1m" })],
  poolSize: ["pool_size", integer(1, 1_000)],
  maxWaiting: ["max_waiting", integer(0, 1_000_000)],
  maxAnswerBytes: ["max_answer", size(1_024, 1_048_576)],
  breakerFailures: ["breaker_failures", integer(0, 1_000)],
  breakerRestMillis: ["breaker_rest", duration({ minimum: "100ms", maximum: "10m" })],
  aclOnFailure: ["acl_on_failure", choice(["deny", "ignore"])]
}
