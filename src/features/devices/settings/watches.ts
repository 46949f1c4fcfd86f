// `[watches.<name>]`: alerts for devices and topics that have stopped, and for values that meet a condition.
import { isPlainFilter } from "../../../config/sections/streams.ts"
import { choice, duration, integer, text, textList } from "../../../config/settingCodecs.ts"
import { defaultsOf, type Named, namedSection, setting, tableCodec, type ValuesOf } from "../../../config/table.ts"

const filters = textList(`topic filters such as "sensors/+", without a prefix such as $share/`, isPlainFilter)
const limit = duration("1s", "365d", "never")

const condition = text("a condition in SQL")

const presets = ["none", "zigbee2mqtt", "sparkplug"] as const

const fields = {
  devices: setting("devices", "Client IDs", textList("client ids"), [])`
    The client ids of the devices to watch. * stands for any text, as in "meter-*". "acme/meter" and "acme/*"
    cover devices of the tenant acme.`,
  tags: setting("tags", "Tags", textList("tags"), [])`
    The watch also covers each device that has one of these tags.`,
  topics: setting("topics", "Topic filters", filters, [])`
    Each topic that matches one of these filters is watched by itself. A watch has topics or devices, not both.`,
  preset: setting("preset", "Gateway", choice(presets), "none")`
    The kind of gateway that publishes these topics. Each of its sensors becomes a device in the list. The topics are
    ["zigbee2mqtt/#"] or ["spBv1.0/#"], or the same with another base topic, a prefix or a group.`,
  onlinePayload: setting("online_payload", "Payload for online", text("a payload"), "")`
    The payload by which an availability topic says that its device is online. Each topic becomes a device in the list.`,
  offlinePayload: setting("offline_payload", "Payload for offline", text("a payload"), "")`
    The payload by which an availability topic says that its device is offline.`,
  onlineWhen: setting("online_when", "Condition for online", condition, "")`
    A message that meets this condition says that its device is online. It takes the place of online_payload, as in
    "payload.state = 'ready'".`,
  offlineWhen: setting("offline_when", "Condition for offline", condition, "")`
    A message that meets this condition says that its device is offline. It takes the place of offline_payload, as in
    "payload IN ('lost', 'disconnected')".`,
  when: setting("when", "Alert when", condition, "")`
    A topic whose last message meets this condition raises an alert, as in "payload.temp > 8". It is the SQL of message
    rules.`,
  forMillis: setting("for", "For", duration("1s", "365d", "0s"), "0s")`
    The time for which the condition has to hold before the alert begins, {range}.`,
  until: setting("until", "Until", condition, "")`
    The condition that ends the alert, as in "payload.temp < 7". "" = it ends with the first value that is fine.`,
  timeField: setting("time_field", "Time field", text("the name of a JSON field"), "last_seen")`
    A message is no sign of life if this JSON field has the same value as before. "" = each message counts. Only a watch of
    topics with no_message_for uses it.`,
  except: setting("except", "Exceptions", textList("client ids or topic filters"), [])`
    The client ids or topic filters that the watch leaves out.`,
  offlineMillis: setting("offline_for", "Offline for", limit, "never")`
    A device that has no connection for this long raises an alert, {range}.`,
  silentMillis: setting("no_message_for", "No message for", limit, "never")`
    A device or topic without a message for this long raises an alert, {range}.`,
  severity: setting("severity", "Severity", choice(["info", "warning", "error"]), "warning")`
    The severity of the watch's alerts. Each channel has a minimum severity, and "info" leaves health ok.`,
  maxTopics: setting("max_topics", "Maximum topics", integer(1, 100_000), 10_000)`
    The number of topics that the watch knows, {range}. Further ones are not watched, and raise an
    alert.`
}

export const watchDefaults = defaultsOf(fields)

export const watches = namedSection({
  example: "meters",
  canWait: true,
  hasUniformTables: true,
  isLive: true,
  explanation: `
    A watch raises an alert when a device or a topic stops, or when a value meets a condition (docs/reference/devices.md).
    Each table [watches.NAME] needs devices, tags or topics, and offline_for, no_message_for or when.`,
  fields
}, tableCodec(fields, watchDefaults))

export type WatchSettings = Named<ValuesOf<typeof fields>>

/** True if the watch turns its topics into devices. */
export const listsSensors = ({ offlinePayload, offlineWhen, preset }: WatchSettings): boolean =>
  preset !== "none" || offlinePayload !== "" || offlineWhen !== ""

/** The conditions that are set, with their keys. */
export const conditionsOf = ({ offlineWhen, onlineWhen, until, when }: WatchSettings) =>
  Object.entries({ when, until, online_when: onlineWhen, offline_when: offlineWhen }).filter(([, sql]) => sql !== "")

export const hasConditions = ({ watches }: { readonly watches: ReadonlyArray<WatchSettings> }): boolean =>
  watches.some((watch) => conditionsOf(watch).length > 0)
