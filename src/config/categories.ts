// Groups the tables of the settings by task, for the list of settings in the dashboard.
import { Record } from "effect"
import { authenticatorTables } from "./sections/authentication.ts"
import type { Settings } from "./Settings.ts"

const clients = "Clients and sessions"
const messages = "Messages"
const network = "Network"
const login = "Authentication"
const access = "Access rules"
const limits = "Limits"
const data = "Data flow"
const operation = "Operation"

export const categories: { readonly [Table in keyof Settings]: string } = {
  connection: clients,
  session: clients,
  will: clients,
  auto_subscribe: clients,
  zones: clients,
  queue: messages,
  retain: messages,
  shared: messages,
  router: messages,
  delayed: messages,
  rewrite: messages,
  sparkplug: messages,
  listeners: network,
  acme: network,
  http: network,
  http_listeners: network,
  outbound: network,
  authentication: login,
  auth_scram: login,
  ...Record.map(authenticatorTables, () => login),
  access: access,
  authorization: access,
  bans: access,
  limits: limits,
  quotas: limits,
  overload: limits,
  streams: data,
  message_rules: data,
  sinks: data,
  bridges: data,
  plugins: data,
  plugin_settings: data,
  node: operation,
  admin: operation,
  store: operation,
  backup: operation,
  cluster: operation,
  log: operation,
  history: operation,
  sys: operation
}
