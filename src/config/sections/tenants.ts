// `[tenants]`: how many tenants there may be, and whether a login creates one.
import { anyTenant, grantList, operator } from "../grants.ts"
import { integer, size, trueOrFalse, wordList } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const tenants = section({
  isLive: true,
  explanation: `
    Tenants: isolated topics and client ids for each customer. \`emqttd ctl tenants add NAME\` makes one
    (docs/reference/tenants.md).`,
  fields: {
    maxTenants: setting("max_tenants", "Maximum tenants", integer(0, 1_000_000), 100_000, "uniform")`
      The number of tenants, {range}, about 500 bytes each. The name of a removed tenant counts too. Above it a new
      tenant is rejected.`,
    createsAtLogin: setting("create_at_login", "Create tenants at their first login", trueOrFalse, false, "uniform")`
      Whether a verified login that names an unknown tenant creates it, with the default quotas. false: the client is
      refused. A login never creates a tenant that was removed.`,
    createUpTo: setting(
      "create_up_to",
      "Limit for tenants that logins create",
      integer(0, 1_000_000),
      1_000,
      "uniform"
    )`
      Logins create tenants only while there are fewer tenants than this, {range}. Above it: CONNACK 0x97 (3.x: 3), and
      an alert.`,
    maxUsers: setting("max_users", "Users that a tenant may add", integer(0, 10_000_000), 10_000)`
      A tenant's own keys and accounts can add stored users until it has this many, {range}. The last tenth of
      auth_users.max_users is reserved: half for tenants with few users, and half for the operator.`,
    maxRecordBytes: setting("max_record_bytes", "Size of a tenant's records", size("0B", "1TiB"), "0B")`
      The size of the users, keys, accounts and labels of one tenant, {range}. Above it, the tenant's own requests can
      add no more. "0B" = automatic: about 40 MB, and less with a small store or little memory
      (docs/reference/tenants.md).`,
    fromPlugins: setting("from_plugins", "Listeners whose tenants plugins name", wordList("names of listeners"), [])`
      The listeners on which onConnect of a plugin names the tenant of each client whose login has none. A client for
      which no plugin names one is refused.`,
    allowedForPlugins: setting("allowed_for_plugins", "Allowed tenants of plugins", grantList, [anyTenant])`
      The tenants that plugins may name. "*" = any.`,
    allowedForLibrary: setting("allowed_for_library", "Allowed tenants of the library", grantList, [
      anyTenant,
      operator
    ])`
      The tenants that the library's authenticate may name. "*" = any. A login without a tenant reaches all tenants
      with "(operator)", and none with "(none)".`
  }
})
