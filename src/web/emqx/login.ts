// Implements EMQX's dashboard login for API keys. The HTTP client sends name and secret, and gets a token that is valid
// for an hour.
import { Effect, Schema } from "effect"
import packageJson from "../../../package.json" with { type: "json" }
import type { IdentifyPrincipal } from "../identifyPrincipal.ts"
import type { LoginTokens } from "../LoginTokens.ts"
import type { SiteServices } from "../SiteRequest.ts"
import { EmqxError } from "./EmqxError.ts"
import { type EmqxRequest, readBody } from "./EmqxRoute.ts"

export interface EmqxParts extends SiteServices {
  readonly identify: IdentifyPrincipal
  readonly tokens: LoginTokens
}

const Login = Schema.Struct({ username: Schema.String, password: Schema.String })

const refused = (status: number, message: string) => new EmqxError({ status, code: "BAD_USERNAME_OR_PWD", message })

/** Checks the secret like that of any other request, so the limit of wrong passwords applies. */
export const login = (
  { identify, keys, tokens }: EmqxParts,
  { remote, request }: Pick<EmqxRequest, "remote" | "request">
): Effect.Effect<Response, EmqxError> =>
  Effect.gen(function* () {
    const { password, username } = yield* readBody(request, Login)
    const authorization = `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`
    const principal = yield* Effect.promise(() =>
      identify(new Request(request.url, { headers: { authorization } }), remote)
    )
    if (principal instanceof Response) {
      return yield* refused(
        principal.status,
        principal.status === 401
          ? `The name or the secret is wrong. Log in with an API key: "emqttd ctl keys add NAME" makes one.`
          : "The broker refuses this name or address for now."
      )
    }
    const key = keys.find(username)
    if (key === undefined || (principal.role !== "administrator" && principal.role !== "viewer")) {
      return yield* refused(403, "Only API keys with the role administrator or viewer can log in.")
    }
    const token = tokens.make(key, Date.now())
    return Response.json({ token, version: packageJson.version, license: { edition: "opensource" }, role: key.role })
  })
