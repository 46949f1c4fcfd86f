// The upgrade steps for HTTP services, tokens and databases. The broker stores nothing about what they respond or offer,
// so these steps can only look at the settings.
import { Effect, Result } from "effect"
import { databaseOf, settingForTls } from "../../../config/database/databaseOf.ts"
import { databaseTables } from "../../../config/database/databasesIn.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import { issuersInUse } from "../../../config/sections/authenticators/jwt.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { Decision, UpgradeStep } from "../../../manage/upgrade/UpgradeStep.ts"

const ofSettings = (name: string, find: (loaded: LoadedSettings) => Decision | undefined): UpgradeStep => ({
  name,
  find: ({ loaded }) => Effect.sync(() => find(loaded))
})

const asks = ({ authentication, authorization, listeners }: Settings, type: string): boolean =>
  [
    ...authentication.links,
    ...listeners.flatMap((one) => one.authentication),
    ...authorization.sources.map((source) => source.type)
  ].some((one) => one === type)

export const httpResponses = ofSettings(
  "http_responses",
  ({ originOf, settings }) =>
    !asks(settings, "http") || originOf(["auth_http", "response_format"]) !== undefined ? undefined : {
      loss:
        "The service of [auth_http] now allows only with an empty body or a known yes, and not with any status 2xx.",
      choices: [
        {
          line: `auth_http.response_format = "auto"`,
          effect: `if its yes is an empty body, ok, allow, true, {"ok": true} or {"result": "allow"}`
        },
        {
          line: `auth_http.response_format = "go_auth"`,
          effect: "if it is for mosquitto-go-auth in the mode json or text"
        },
        {
          line: `auth_http.response_format = "status"`,
          effect: "if its yes has another body, and each no has status 4xx"
        }
      ]
    }
)

/** It names one issuer at a time, so that each choice is one line. */
export const tokenAudience = ofSettings("token_audience", ({ originOf, settings }) => {
  const [table] = issuersInUse(settings).find(([one, { audience }]) =>
    audience.length === 0 && originOf([...one.split("."), "audience"]) === undefined
  ) ?? []
  return table === undefined ? undefined : {
    loss: `[${table}] has no audience, so its tokens with the claim aud are now refused.`,
    choices: [
      { line: `${table}.audience = ["NAME"]`, effect: "admits only the tokens whose aud has NAME" },
      { line: `${table}.audience = []`, effect: "admits only the tokens without aud" }
    ]
  }
})

export const databaseTls = ofSettings("database_tls", ({ settings }) => {
  const found = databaseTables(settings).find(({ kind, table, values }) => {
    if (table.startsWith("auth_") && !asks(settings, kind)) return false
    const needsTls = (given: typeof values) =>
      Result.match(databaseOf(kind, table, given), {
        onFailure: () => true,
        onSuccess: ({ tls }) => tls.use === "require"
      })
    return needsTls(values) && !needsTls({ ...values, ca: "", certificate: "" })
  })
  if (found === undefined) return undefined
  const { kind, table, values } = found
  const files = (["ca", "certificate"] as const).filter((file) => values[file] !== "")
  return {
    loss: `[${table}] has ${files.join(" and ")}, so it now needs TLS, and fails if its server has none.`,
    choices: [
      { line: `${table}.${settingForTls(kind)}`, effect: "if the server has TLS" },
      {
        line: `${table}.${files[0]} = ""`,
        effect: `lets the URL decide about TLS${files.length > 1 ? ", if you remove certificate too" : ""}`
      }
    ]
  }
})
