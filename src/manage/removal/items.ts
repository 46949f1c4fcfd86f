// The kinds of things that a removal counts and deletes. Every node has a copy of those that are shared.
import { isMateriallyMore } from "../preview/Preview.ts"

const shared = (noun: string) => ({ noun, isShared: true })
const ofNodes = (noun: string) => ({ noun, isShared: false })

export const items = {
  users: shared("users"),
  accounts: shared("accounts"),
  api_keys: shared("API keys"),
  logins: shared("logins"),
  certificates: shared("certificates to revoke"),
  connections: ofNodes("connections"),
  sessions: ofNodes("sessions"),
  queued_messages: ofNodes("queued messages"),
  group_messages: ofNodes("messages for shared groups"),
  dead_letters: ofNodes("dead letters"),
  wills: ofNodes("wills"),
  retained_messages: shared("retained messages"),
  delayed_messages: ofNodes("delayed messages"),
  history_messages: ofNodes("messages of history"),
  devices: ofNodes("devices"),
  device_labels: shared("labels of devices"),
  receipts: ofNodes("receipts"),
  alerts: ofNodes("alerts"),
  sparkplug_births: ofNodes("Sparkplug births"),
  access_rules: shared("access rules that name it"),
  bans: shared("bans"),
  silences: shared("silences of alerts")
}

export type Item = keyof typeof items

export type Counts = Map<Item, number>

/** True if a removal would now delete materially more of some kind than a person has confirmed. */
export const hasGrown = (shown: Readonly<Record<string, number>>, present: Readonly<Record<string, number>>): boolean =>
  Object.entries(present).some(([item, count]) => item !== "connections" && isMateriallyMore(count, shown[item] ?? 0))
