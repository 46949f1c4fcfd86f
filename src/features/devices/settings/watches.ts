// `[watches.<name>]`: alerts for devices and topics that have stopped.
import { isPlainFilter } from "../../../config/sections/streams.ts"
import { choice, duration, integer, textList } from "../../../config/settingCodecs.ts"
import { defaultsOf, type Named, namedSection, setting, tableCodec, type ValuesOf } from "../../../config/table.ts"

const filters = textList(`topic filters such as "sensors/+", without a prefix such as $share/`, isPlainFilter)
const limit = duration("1s", "365d", "never")

const fields = {
  devices: setting("devices", "Client IDs", textList("client ids"), [])`
    The client ids of the devices to watch. * stands for any text, as in "meter-*". "acme/meter" and "acme/*"
    cover devices of the tenant acme.`,
  tags: setting("tags", "Tags", textList("tags"), [])`
    The watch also covers each device that has one of these tags.`,
  topics: setting("topics", "Topic filters", filters, [])`
    Each topic that matches one of these filters is watched by itself. A watch has topics or devices, not both.`,
  except: setting("except", "Exceptions", textList("client ids or topic filters"), [])`
    The client ids or topic filters that the watch leaves out.`,
  offlineMillis: setting("offline_for", "Offline for", limit, "never")`
    A device that has no connection for this long raises an alert, {range}.`,
  silentMillis: setting("no_message_for", "No message for", limit, "never")`
    A device or topic without a message for this long raises an alert, {range}.`,
  severity: setting("severity", "Severity", choice(["info", "warning", "error"]), "warning")`
    The severity of the watch's alerts. Each channel has a minimum severity, and "info" leaves health ok.`,
  maxTopics: setting("max_topics", "Maximum topics", integer(1, 100_000), 10_000)`
    The number of topics that the watch knows, {range}, about 200 bytes each. Further ones are not watched, and raise an
    alert.`
}

export const watchDefaults = defaultsOf(fields)

export const watches = namedSection({
  example: "meters",
  canWait: true,
  hasUniformTables: true,
  isLive: true,
  explanation: `
    A watch raises an alert when a device or a topic stops (docs/reference/devices.md). Each table [watches.NAME] needs
    devices, tags or topics, and offline_for or no_message_for.`,
  fields
}, tableCodec(fields, watchDefaults))

export type WatchSettings = Named<ValuesOf<typeof fields>>
