// The endpoint for people with a browser.
// Only administrators can make a link, because a link logs the browser in as an administrator.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Refused } from "../errors.ts"

export const LoginLink = Schema.Struct({
  url: Schema.String,
  /** The path and query of `url`, for HTTP clients who know the node by another address. */
  path: Schema.String,
  expires_at: Schema.Finite
})
export type LoginLink = typeof LoginLink.Type

export const DashboardApi = group("dashboard", {
  prefix: "/api/v1/dashboard",
  summary: "Dashboard",
  description: "The pages for people with a browser."
}, [
  HttpApiEndpoint.post("link", "/link", { success: LoginLink, error: Refused }).pipe(declared({
    summary: "Make a link that logs a browser in",
    description: "The link works once, within ten minutes. Its user is an administrator for twelve hours.",
    combining: alone
  }))
])
