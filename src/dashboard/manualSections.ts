// The sections of the manual to which the pages and forms link. test/links.test.ts checks that they exist.
import type { PartName } from "./state/route.ts"

const ofParts = {
  overview: "docs/operate/monitor.md#which-metrics-to-watch",
  clients: "docs/guides/dashboard.md#see-why-a-client-disconnects",
  topics: "docs/guides/dashboard.md#browse-all-topics-and-messages",
  streams: "docs/guides/history.md",
  try: "docs/reference/http.md#test-client-and-page-behavior",
  listeners: "docs/reference/listeners.md",
  access: "docs/concepts/security.md#users-accounts-and-api-keys",
  bridges: "docs/concepts/bridges.md",
  rules: "docs/concepts/message-rules.md",
  plugins: "docs/guides/plugins.md",
  cluster: "docs/operate/cluster.md",
  settings: "docs/operate/configure.md",
  changes: "docs/operate/configure.md#undo-a-change",
  log: "docs/operate/monitor.md#where-are-the-logs"
} as const satisfies Record<PartName, string>

export const manualSections = {
  ...ofParts,
  accessRules: "docs/guides/access-rules.md",
  accounts: "docs/start/secure.md#add-a-dashboard-account",
  bans: "docs/operate/limits.md#kick-or-ban-a-client",
  bridge: "docs/guides/edge-bridge.md#configure-the-bridge-on-the-gateway",
  clientCertificates: "docs/guides/mutual-tls.md#issue-a-client-certificate",
  delayed: "docs/guides/delayed-messages.md",
  deleteSessions: "docs/concepts/sessions.md#delete-abandoned-sessions",
  export: "docs/guides/history.md#export-messages-to-csv-or-json",
  keys: "docs/reference/http.md#api-keys-and-roles",
  login: "docs/guides/dashboard.md#open-the-dashboard-and-log-in",
  rule: "docs/reference/sql.md",
  sink: "docs/reference/sinks.md",
  stream: "docs/guides/history.md#record-messages-in-a-stream",
  users: "docs/start/secure.md#add-users-without-a-restart"
} as const

/** A table of settings has its own section in the reference. */
export type ManualSection = keyof typeof manualSections | { readonly table: string }

/** The address is relative, because a proxy may put any path before it. */
export const addressInManual = (section: ManualSection): string =>
  typeof section === "string"
    ? manualSections[section].replace(/^docs(.*)\.md/, "manual$1.html")
    : `manual/reference/settings.html#${section.table}`
