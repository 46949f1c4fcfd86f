// The part of the management API for people with a browser. Api.ts includes it.
// Invariant: only administrators can make a link, because a link logs the browser in as an administrator.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup } from "effect/http-api"
import { about } from "./about.ts"
import { Refused } from "../manage/faults.ts"

export const LoginLink = Schema.Struct({
  url: Schema.String,
  /** The path and query of `url`, for callers who know the node by another address. */
  path: Schema.String,
  expires_at: Schema.Finite
})
export type LoginLink = typeof LoginLink.Type

export class DashboardApi extends HttpApiGroup.make("dashboard").add(
  HttpApiEndpoint.post("link", "/link", { success: LoginLink, error: Refused }).annotateMerge(
    about(
      "Make a link that logs a browser in",
      "The link works once, within ten minutes. Its user is an administrator for twelve hours."
    )
  )
).prefix("/api/v1/dashboard").annotateMerge(about("Dashboard", "The pages for people with a browser.")) {}
