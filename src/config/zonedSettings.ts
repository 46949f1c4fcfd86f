// The settings of one zone: those of the node, except values that [zones.<name>] changes. Pure.
import { bridgeDefaults } from "../features/bridges/settings/bridges.ts"
import { messageRuleDefaults } from "../features/messageRules/settings/messageRules.ts"
import { bridgeZone, isBridgeZone, isRuleZone, ruleZone } from "./sessionIds.ts"
import type { Settings } from "./Settings.ts"

/**
 * The number of messages in flight to a remote broker. It is high because a remote broker is often far away, and only
 * this many messages can go in one round trip. The remote broker's own Receive Maximum applies too.
 */
const bridgeInflight = 1_000

/**
 * The settings for the sessions of a bridge, with the queue limits of this bridge. No message may cause a disconnect.
 */
const bridgeSettings = (settings: Settings, zone: string): Settings => {
  const found = settings.bridges.find(({ name }) => bridgeZone(name) === zone)
  if (found === undefined && !isBridgeZone(zone)) return settings
  // A bridge that is not in the settings any more keeps its messages for a while.
  const bridge = found ?? bridgeDefaults
  const { queueBytes: maxBytes, queueMessages: capacity, whenFull } = bridge
  return {
    ...settings,
    session: { ...settings.session, maxInflight: Math.max(bridgeInflight, settings.session.maxInflight) },
    queue: { ...settings.queue, capacity, maxBytes, whenFull },
    authentication: { ...settings.authentication, takeover: "anyone" },
    authorization: { ...settings.authorization, denyAction: "ignore" }
  }
}

/** With FOREACH, the messages of one turn can have many times more results than `session.mailbox_capacity` expects. */
const ruleMailbox = 262_144

/** The reader of a rule takes many results at a time, because a sink writes them in batches. */
const ruleSettings = (settings: Settings, zone: string): Settings => {
  if (!isRuleZone(zone)) return bridgeSettings(settings, zone)
  const rule = settings.message_rules.find(({ name }) => ruleZone(name) === zone) ?? messageRuleDefaults
  const { queueBytes: maxBytes, queueMessages: capacity, whenFull } = rule
  const mailboxCapacity = Math.max(ruleMailbox, settings.session.mailboxCapacity)
  return {
    ...settings,
    session: { ...settings.session, maxInflight: 65_535, mailboxCapacity },
    queue: { ...settings.queue, capacity, maxBytes, whenFull },
    authentication: { ...settings.authentication, takeover: "anyone" }
  }
}

/** The settings for clients of this zone. "" = no zone. */
export const zonedSettings = (settings: Settings, name: string): Settings => {
  const zone = settings.zones.find((one) => one.name === name)
  if (zone === undefined) return name === "" ? settings : ruleSettings(settings, name)
  return {
    ...settings,
    limits: { ...settings.limits, ...zone.limits },
    connection: { ...settings.connection, ...zone.connection },
    session: { ...settings.session, ...zone.session },
    queue: { ...settings.queue, ...zone.queue }
  }
}
