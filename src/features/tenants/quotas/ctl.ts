// `emqttd ctl quotas`.
import { Command } from "effect/cli"
import { tenantFlag } from "../../../base/terminal/flags.ts"
import { aligned, bytesText, plain } from "../../../base/terminal/render.ts"
import { askAndPrint, inHelp } from "../../../manage/ctl/subcommand.ts"
import { countsBytes } from "../quotaUnits.ts"
import type { QuotasInUse } from "./api.ts"

const quotaLines = ({ quotas }: QuotasInUse): ReadonlyArray<string> =>
  aligned([
    ["QUOTA", "USED", "LIMIT", "HIGHEST_USE"],
    ...quotas.map(({ limit, name, quota_used, used }) => {
      const text = countsBytes(name) ? bytesText : String
      const ofLimit = limit === null ? ["none", "-"] : [text(limit), `${Math.round(100 * quota_used)}%`]
      return [plain(name), used === null ? "-" : text(used), ...ofLimit]
    })
  ])

export const quotasCommand = Command.make(
  "quotas",
  { tenant: tenantFlag("The tenant. Only the operator has to name it") },
  (query) => askAndPrint((api) => api.quotas.show({ query }), quotaLines)
).pipe(
  Command.withDescription("Show the quotas of a tenant and their use"),
  Command.withExamples([{ command: "emqttd ctl quotas --tenant acme" }]),
  inHelp("Clients", 4.5)
)
