// Describes a group or an endpoint of the management API for its readers. /openapi.json and /docs show these texts.
import { Context } from "effect"
import { OpenApi } from "effect/http-api"

/**
 * `summary` begins with a verb and has no full stop. `description` has whole sentences: what the request changes, and
 * what a caller has to know.
 */
export const about = (summary: string, description: string): Context.Context<never> =>
  OpenApi.annotations({ summary, description })
