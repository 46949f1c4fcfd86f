// `[quotas]` and `[tenant_quotas]`: how much one owner may hold. The properties have the names of the ledger's resources.
import {
  cidrList,
  codec,
  integer,
  mqttText,
  size,
  textList,
  trueOrFalse,
  type ValueCodec,
  wordList
} from "../settingCodecs.ts"
import { section, setting, tableList } from "../table.ts"

const count = integer(0, 100_000_000)
const bytes = size("0B", "16TiB")

const amounts = {
  connections: setting("connections", "Connection quota", count, 0, "uniform")`
    MQTT connections of one owner, {range}, in the whole cluster. Above it: CONNACK 0x97 (3.x: 3).`,
  sessions: setting("sessions", "Session quota", count, 0, "uniform")`
    Sessions with and without a connected client, {range}, in the whole cluster. Above it: CONNACK 0x97 (3.x: 3).`,
  subscriptions: setting("subscriptions", "Subscription quota", count, 0)`
    Subscriptions of one owner, {range}, on each node. A long or deep filter counts as several. Above it:
    SUBACK 0x97 (3.1.1: 0x80).`,
  queued_bytes: setting("queued_bytes", "Quota of queued bytes", bytes, "0B")`
    The size of the messages that wait for the owner's sessions, in memory or on disk, {range}, on each node.`,
  retained_messages: setting("retained_messages", "Quota of retained messages", count, 0)`
    Retained messages of one owner, {range}, on each node.`,
  retained_bytes: setting("retained_bytes", "Quota of retained bytes", bytes, "0B")`
    The size of the retained messages, {range}, on each node.`,
  delayed_messages: setting("delayed_messages", "Quota of delayed messages", count, 0)`
    Delayed messages that wait, {range}, on each node.`,
  message_rate: setting("message_rate", "Quota of the message rate", count, 0)`
    Messages per second that the owner publishes, over MQTT and HTTP together, {range}, on each node.`,
  byte_rate: setting("byte_rate", "Quota of the byte rate", bytes, "0B")`
    Bytes per second that the owner publishes, over MQTT and HTTP together, {range}, on each node. Topics and
    properties count too.`
}

export type Quota = keyof typeof amounts

export const quotaNames = Object.keys(amounts) as ReadonlyArray<Quota>

/** The quotas of a table that replaces `[quotas]` for some owners. */
const replacing = (whose: string) => {
  const of = <Written>({ read, write }: ValueCodec<number, Written>, expected: string) => (key: Quota) => {
    const orDefault = codec<number | "default", Written | "default">(`${expected}, 0 for no quota, or "default"`, {
      shape: { kind: "other" },
      read: (input) => input === "default" ? input : read(input),
      write: (value) => value === "default" ? value : write(value)
    })
    return setting(key, amounts[key].label, orDefault, "default")`
      The quota of ${whose}: it replaces quotas.${key}. 0 = no quota.`
  }
  const [ofCount, ofBytes] = [of(count, "a whole number up to 100,000,000"), of(bytes, `a size up to "16TiB"`)]
  return {
    connections: ofCount("connections"),
    sessions: ofCount("sessions"),
    subscriptions: ofCount("subscriptions"),
    queued_bytes: ofBytes("queued_bytes"),
    retained_messages: ofCount("retained_messages"),
    retained_bytes: ofBytes("retained_bytes"),
    delayed_messages: ofCount("delayed_messages"),
    message_rate: ofCount("message_rate"),
    byte_rate: ofBytes("byte_rate")
  }
}

const userFields = {
  name: setting("name", "User name", mqttText, "")`
    The name of the user. Required. The table applies only to clients whose name an authenticator has verified.`,
  exempt: setting("exempt", "Exempt", trueOrFalse, false)`
    Whether this user is exempt from the default quotas. The values in this table still apply.`,
  ...replacing("this user")
}

export const quotas = section({
  isLive: true,
  explanation: `
    Limits for each owner: a verified user name, an API key, or else an address (docs/reference/limits.md). 0 = no
    quota. Workers split subscriptions, queued_bytes, delayed_messages and both rates equally. A lower quota deletes
    nothing.`,
  fields: {
    ...amounts,
    exemptAddresses: setting("exempt_addresses", "Exempt addresses", cidrList, [])`
      Networks whose clients have no quotas, as in ["127.0.0.1", "10.0.0.0/8"]. Only for clients without a verified
      user name. An IPv6 address stands for its /64.`,
    exemptKeys: setting("exempt_keys", "Exempt API keys", textList("names of API keys"), [])`
      The API keys that have no quotas. The key of a tenant is never exempt.`,
    exemptListeners: setting("exempt_listeners", "Exempt listeners", wordList("names of listeners"), [])`
      The MQTT listeners whose clients have no quotas, from their next connection. Tenants and the users in
      quotas.users keep theirs.`,
    users: tableList("users", "Quotas of single users", "a list of tables with name and quotas", userFields)`
      One table for each user with other quotas.`
  }
})

export const tenantQuotas = section({
  isLive: true,
  explanation: `
    The default quotas of each tenant, for all its clients and keys together (docs/reference/tenants.md). "default"
    takes the value of [quotas]. A tenant's own quotas replace them.`,
  fields: replacing("each tenant")
})

export type QuotaSettings = typeof quotas.defaults
