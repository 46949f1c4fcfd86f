// `emqttd ctl tenants`.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { listFlags, namedArgument, sortFlag } from "../../base/terminal/flags.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import { integer, size } from "../../config/settingCodecs.ts"
import { ask, askAndPrint, askForPage, inHelp, print, wrongUsage } from "../../manage/ctl/subcommand.ts"
import { costLines, previewAndChange, previewFlags } from "../../manage/preview/ctl.ts"
import { confirmRemoval } from "../../manage/removal/ctlConfirm.ts"
import type { ListedTenant, ShownTenant } from "./api.ts"
import { isTenantQuota, quotaUnits, unknownQuota } from "./quotaUnits.ts"

const name = namedArgument("name", "The name of the tenant")

const quota = Flag.String("quota").pipe(
  Flag.withMetavar("NAME=VALUE"),
  Flag.withDescription(
    `Set a quota: 0 for none, or "default". You can repeat the flag. Names: ${Object.keys(quotaUnits).join(", ")}`
  ),
  Flag.atLeast(0)
)

const codecs = { count: integer(0, 100_000_000), bytes: size("0B", "16TiB") }
const expected = { count: "a whole number up to 100,000,000", bytes: `a size such as "64MiB"` }

const readQuotas = Effect.fnUntraced(function* (texts: ReadonlyArray<string>) {
  const quotas: Record<string, number | null> = {}
  for (const text of texts) {
    const [, name = text, written = ""] = /^(.*?)=(.*)$/.exec(text) ?? []
    if (!isTenantQuota(name)) return yield* wrongUsage(unknownQuota(name))
    const { read } = codecs[quotaUnits[name]]
    const value = written === "default" ? null : read(/^\d+$/.test(written) ? Number(written) : written)
    if (value === undefined) {
      return yield* wrongUsage(`--quota ${name} takes ${expected[quotaUnits[name]]}, 0 or "default"`)
    }
    quotas[name] = value
  }
  return quotas
})

const stateOf = ({ suspended }: ListedTenant): string => suspended ? "suspended" : "active"

const quotasText = (quotas: ReadonlyArray<readonly [string, number]>): string =>
  quotas.map(([name, value]) => `${plain(name)}=${isTenantQuota(name) ? codecs[quotaUnits[name]].write(value) : value}`)
    .join(" ")

const quotasOf = ({ quotas }: ListedTenant): string => quotasText(Object.entries(quotas)) || "default"

/** Lists the defaults that limit this tenant. */
const defaultsOf = ({ default_quotas, quotas }: ShownTenant): string =>
  quotasText(Object.entries(default_quotas).filter(([name, value]) => value > 0 && !(name in quotas))) || "no quotas"

const tenantLines = (tenant: ListedTenant | ShownTenant): ReadonlyArray<string> =>
  aligned([
    ["name", plain(tenant.name)],
    ["state", stateOf(tenant)],
    ["topics", `${plain(tenant.mountpoint)}#`],
    ["created", new Date(tenant.created_at).toISOString()],
    ["quotas", quotasOf(tenant)],
    ..."default_quotas" in tenant ? [["defaults", defaultsOf(tenant)]] : []
  ])

const list = Command.make(
  "list",
  { ...listFlags, sort: sortFlag(["name", "created_at"]) },
  (query) =>
    askForPage((api) => api.tenants.list({ query }), {
      field: "tenants",
      headings: ["TENANT", "STATE", "QUOTAS"],
      cells: (tenant) => [plain(tenant.name), stateOf(tenant), quotasOf(tenant)]
    })
).pipe(Command.withDescription("List the tenants"))

const show = Command.make("show", { name }, (params) => askAndPrint((api) => api.tenants.show({ params }), tenantLines))
  .pipe(Command.withDescription("Show a tenant and its quotas"))

const access = Command.make(
  "access",
  {},
  () =>
    askAndPrint((api) => api.tenants.access(), ({ sources }) =>
      aligned([
        ["WHO", "MAY NAME", "MISSING LINE", "WHY"],
        ...sources.map((
          row
        ) => [plain(row.who), row.reaches.join(", ") || "(none)", plain(row.missing_line ?? "-"), plain(row.why)])
      ]))
).pipe(Command.withDescription("List who can see across tenants, and why. (operator) sees all"))

const add = Command.make("add", { name, quota }, ({ name, quota }) =>
  Effect.gen(function* () {
    const payload = { name, quotas: yield* readQuotas(quota) }
    const tenant = yield* ask((api) => api.tenants.add({ payload }))
    yield* print(tenant, () => [`added: ${plain(name)}, with the topics ${plain(tenant.mountpoint)}#`])
    for (const warning of tenant.warnings) printNotice(`emqttd: ${plain(warning)}`)
  })).pipe(
    Command.withDescription("Add a tenant"),
    Command.withExamples([{ command: "emqttd ctl tenants add acme --quota connections=100" }])
  )

const set = Command.make(
  "set",
  { name, quota, ...previewFlags },
  ({ name, quota, ...flags }) =>
    Effect.gen(function* () {
      if (quota.length === 0) return yield* wrongUsage("give --quota NAME=VALUE")
      const payload = { quotas: yield* readQuotas(quota) }
      const changed = yield* previewAndChange(flags, ({ confirm, dry_run }) =>
        ask((api) =>
          api.tenants.change({ params: { name }, payload, query: { confirm, dry_run } })
        ))
      if (changed) yield* print(changed, () => [...tenantLines(changed), ...costLines(changed)])
    })
).pipe(
  Command.withDescription("Change the quotas of a tenant"),
  Command.withExamples([{
    command: "emqttd ctl tenants set acme --quota queued_bytes=64MiB --quota sessions=default"
  }])
)

const setSuspended = (suspended: boolean) => (params: { readonly name: string }) =>
  askAndPrint(
    (api) => api.tenants.change({ params, payload: { suspended }, query: {} }),
    (changed) => [`${suspended ? "suspended" : "resumed"}: ${plain(params.name)}`, ...costLines(changed)]
  )

const suspend = Command.make("suspend", { name }, setSuspended(true)).pipe(
  Command.withDescription("Disconnect and refuse the clients of a tenant, and keep its data")
)

const resume = Command.make("resume", { name }, setSuspended(false)).pipe(
  Command.withDescription("Let the clients of a suspended tenant in again")
)

const remove = Command.make("remove", { name, ...previewFlags }, ({ name, ...flags }) =>
  confirmRemoval(
    flags,
    (api) => api.removal.previewTenant({ params: { name } }),
    (confirm) => (api) => api.removal.removeTenant({ params: { name }, query: { confirm } }),
    ["Your own streams then hide all that was published to its topics since it was added."]
  )).pipe(
    Command.withDescription(
      "Remove a tenant with all its users, sessions, messages and history. Shows first what will go."
    ),
    Command.withShortDescription("Remove a tenant with all its data"),
    Command.withExamples([{ command: "emqttd ctl tenants remove acme --dry-run" }])
  )

export const tenantsCommand = Command.make("tenants").pipe(
  Command.withDescription("Give each customer its own topics, client ids and users"),
  Command.withSubcommands([list, show, access, add, set, suspend, resume, remove]),
  inHelp("Access", 3.5)
)
