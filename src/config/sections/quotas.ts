// `[quotas]`: how much one owner may hold. The properties have the names of the ledger's resources.
import { codec, integer, mqttText, size, trueOrFalse, type ValueCodec } from "../settingCodecs.ts"
import { section, setting, tableList } from "../table.ts"

const count = integer(0, 100_000_000)
const bytes = size("0B", "16TiB")

const amounts = {
  connections: setting("connections", "Connection quota", count, 0, "uniform")`
    MQTT connections in the whole cluster, {range}. Above it: CONNACK 0x97 (3.x: 3).`,
  sessions: setting("sessions", "Session quota", count, 0, "uniform")`
    Sessions in the whole cluster, with and without a connected client, {range}. Above it: CONNACK 0x97 (3.x: 3).`,
  subscriptions: setting("subscriptions", "Subscription quota", count, 0)`
    Subscriptions on each node, {range}. A long or deep filter counts as several. Above it: SUBACK 0x97 (3.1.1: 0x80).`,
  queued_bytes: setting("queued_bytes", "Quota of queued bytes", bytes, "0B")`
    The size of the messages that wait for the owner's sessions on each node, in memory or on disk, {range}.`,
  retained_messages: setting("retained_messages", "Quota of retained messages", count, 0)`
    Retained messages on each node, {range}.`,
  retained_bytes: setting("retained_bytes", "Quota of retained bytes", bytes, "0B")`
    The size of the retained messages on each node, {range}.`,
  delayed_messages: setting("delayed_messages", "Quota of delayed messages", count, 0)`
    Delayed messages that wait on each node, {range}.`,
  message_rate: setting("message_rate", "Quota of the message rate", count, 0)`
    Messages per second that the owner publishes on each node, over MQTT and HTTP together, {range}.`
}

export type Quota = keyof typeof amounts

const ofUser = <Written>(key: Quota, { read, write }: ValueCodec<number, Written>, expected: string) => {
  const orDefault = codec<number | "default", Written | "default">(`${expected}, 0 for no quota, or "default"`, {
    shape: { kind: "other" },
    read: (input) => input === "default" ? input : read(input),
    write: (value) => value === "default" ? value : write(value)
  })
  return setting(key, amounts[key].label, orDefault, "default")`
    The quota of this user: it replaces quotas.${key}. 0 = no quota.`
}

const countOfUser = (key: Quota) => ofUser(key, count, "a whole number up to 100,000,000")
const bytesOfUser = (key: Quota) => ofUser(key, bytes, `a size up to "16TiB"`)

const userFields = {
  name: setting("name", "User name", mqttText, "")`
    The name of the user. Required. The table applies only to clients whose name an authenticator has verified.`,
  exempt: setting("exempt", "Exempt", trueOrFalse, false)`
    Whether this user is exempt from the default quotas. The values in this table still apply.`,
  connections: countOfUser("connections"),
  sessions: countOfUser("sessions"),
  subscriptions: countOfUser("subscriptions"),
  queued_bytes: bytesOfUser("queued_bytes"),
  retained_messages: countOfUser("retained_messages"),
  retained_bytes: bytesOfUser("retained_bytes"),
  delayed_messages: countOfUser("delayed_messages"),
  message_rate: countOfUser("message_rate")
}

export const quotas = section({
  isLive: true,
  explanation: `
    Limits for each owner: a verified user name, an API key, or else an address (docs/reference/limits.md). 0 = no
    quota. Workers split subscriptions, queued_bytes, delayed_messages and message_rate equally. A lower quota deletes
    nothing.`,
  fields: {
    ...amounts,
    users: tableList("users", "Quotas of single users", "a list of tables with name and quotas", userFields)`
      One table for each user with other quotas.`
  }
})

export type QuotaSettings = typeof quotas.defaults
