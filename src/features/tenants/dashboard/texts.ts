import type { TenantQuota } from "../../../access/tenants/Tenant.ts"

export const tenantTexts = {
  search: "Search by name",
  none: "There is no tenant. A tenant is a customer with its own topics, client ids, users and quotas.",
  noMatch: "No tenant matches.",
  active: "Active",
  suspended: "Suspended",
  created: "Created",
  show: "Show its",
  lists: [["clients"], ["access", "Users, accounts and keys"], ["alerts"]],
  access: {
    title: "Access across tenants",
    none: "Only emqttd ctl can.",
    who: "Who",
    reaches: "Reaches",
    why: "Why",
    all: "All tenants",
    any: "Any one tenant",
    noTenant: "No tenant",
    toGrant: "To grant the access, set"
  },
  add: { verb: "Add tenant", title: "Add a tenant", effect: "Its clients reach only its own topics." },
  added: { verb: "Close", title: "The tenant is added", cancelVerb: false },
  suspend: {
    verb: "Suspend",
    title: "Suspend this tenant?",
    effect: "The broker disconnects and refuses its clients, accounts and keys. Its data stays."
  },
  resume: { verb: "Resume", title: "Resume this tenant?", effect: "Its clients can connect again." },
  openRemoval: "Remove…",
  remove: {
    verb: "Remove",
    title: "Remove this tenant with all its data?",
    effect: "This cannot be undone. Its usage stays for the last bill."
  }
} as const

const names: Readonly<Record<TenantQuota, string>> = {
  connections: "Connections",
  sessions: "Sessions",
  subscriptions: "Subscriptions",
  queued_bytes: "Queued data",
  retained_messages: "Retained messages",
  retained_bytes: "Retained data",
  delayed_messages: "Delayed messages",
  message_rate: "Messages/s",
  byte_rate: "Data/s",
  history_bytes: "History"
}

const limitNames = new Map(Object.entries({ ...names, users: "Users", record_bytes: "Data of logins and labels" }))

export const quotaTexts = {
  title: "Quotas",
  names,
  nameOf: (limit: string) => limitNames.get(limit) ?? limit,
  used: "Used",
  quota: "Quota",
  none: "none",
  default: "default",
  unit: (quota: string) => `Unit of ${quota.toLowerCase()}`,
  change: { verb: "Set quotas", title: "Set the quotas", effect: "An empty field means the default, and 0 no quota." }
} as const

export const usageTexts = {
  title: "Usage",
  ofAll: "Usage of all tenants",
  month: "Month",
  export: "Export CSV",
  none: "There is no usage in this month.",
  day: "Day (UTC)",
  removed: "removed",
  messagesIn: "Messages in",
  messagesOut: "Messages out",
  bytesIn: "Payload in",
  bytesOut: "Payload out",
  packetBytesIn: "Total in",
  packetBytesOut: "Total out",
  connects: "Connects",
  peak: "Peak connections",
  stored: "Stored"
} as const
