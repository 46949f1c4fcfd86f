// `[channels.<name>]` and `[alerts]`: where the broker sends notifications about alerts, and its heartbeat. One table
// has the settings of all types. features/alerts/channels/types/ has the code of each type.
import { Record } from "effect"
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { isTimeZone } from "../../../base/std/zonedTime.ts"
import {
  choice,
  duration,
  integer,
  mqttText,
  pemFile,
  plain,
  quotedList,
  secret,
  secretAddress,
  secretHeaders,
  text,
  trueOrFalse,
  wordList
} from "../../../config/settingCodecs.ts"
import { defaultsOf, namedSection, onlyIf, section, setting, tableCodec } from "../../../config/table.ts"

interface ChannelForm {
  /** The keys without which the type cannot work, each with an example or "". A form shows them first. */
  readonly needed: { readonly [key: string]: string }
  /** The other keys of the type, beside those that all types have. */
  readonly optional: ReadonlyArray<string>
}

export const channelForms = {
  email: {
    needed: { url: "smtp://mail.example.org:587", from: "broker@example.org", to: "you@example.org" },
    optional: ["username", "password", "start_tls", "ca", "server_name", "helo_name"]
  },
  webhook: {
    needed: { url: "https://example.org/alerts" },
    optional: ["body", "token", "username", "password", "headers", "ca"]
  },
  slack: { needed: { url: "https://hooks.slack.com/services/…" }, optional: ["ca"] },
  teams: { needed: { url: "https://….powerplatform.com/…" }, optional: ["ca"] },
  discord: { needed: { url: "https://discord.com/api/webhooks/…" }, optional: ["ca"] },
  telegram: { needed: { token: "", chat_id: "-1001234567890" }, optional: ["topic_id", "url", "ca"] },
  ntfy: { needed: { url: "https://ntfy.sh/TOPIC" }, optional: ["token", "username", "password", "ca"] },
  pagerduty: { needed: { token: "" }, optional: ["url", "ca"] },
  alertmanager: {
    needed: { url: "http://alertmanager:9093" },
    optional: ["token", "username", "password", "headers", "ca"]
  },
  mqtt: { needed: { topic: "alerts/broker" }, optional: [] }
} satisfies { readonly [type: string]: ChannelForm }

export type ChannelType = keyof typeof channelForms

export const channelTypes = Record.keys(channelForms)

/** The types that use this key. */
export const typesWith = (key: string): ReadonlyArray<ChannelType> =>
  channelTypes.filter((name) => {
    const { needed, optional }: ChannelForm = channelForms[name]
    return key in needed || optional.includes(key)
  })

const isMailbox = (value: string): boolean => /^[^\s\p{Cc}@<>(),;:"\\]+@[^\s\p{Cc}@<>(),;:"\\]+$/u.test(value)
const sender = text("an e-mail address, as in broker@example.org", (value) => value === "" || isMailbox(value))
const recipients = wordList("e-mail addresses", isMailbox)
const hostName = text("a host name, as in mail.example.org", (value) => /^(?![\d.]+$)[\w.-]{0,253}$/.test(value))
const kindNames = wordList("kinds of alerts", (value) => /^[a-z\d_]+$/.test(value))

/** People write the id as a number. */
const chatId = plain(`the id of a chat, or "@name"`, { kind: "text" }, (input) => {
  const given = Number.isSafeInteger(input) ? String(input) : input
  return typeof given === "string" && /^(?:-?\d+|@\w+|)$/.test(given) ? given : undefined
})

const type = setting("type", "Type", choice(channelTypes), "webhook", "required", "trust", "dials")`
  Where the notifications go: ${quotedList(channelTypes, "or")}. Required.`

/** Each of these belongs to some types only. */
export const typeFields = {
  url: setting("url", "URL", secretAddress(["http", "https", "smtp", "smtps"]), "")`
    The address of the service, without a login. For "email": "smtp://host:587" with STARTTLS, or "smtps://host:465"
    with TLS. "telegram" and "pagerduty" need none. Logs and dumps do not show its path. "file://PATH" = a file with
    it.`,
  token: setting("token", "Token", secret, "")`
    The secret that the service has given you. For "telegram": the token of the bot. For "pagerduty": the integration
    key. Other types send it as a bearer token. "file://PATH" = a file with it.`,
  chatId: setting("chat_id", "Chat ID", chatId, "")`
    The Telegram chat that gets the notifications.`,
  topicId: setting("topic_id", "Topic ID", integer(0, 2 ** 31 - 1), 0)`
    The topic of the Telegram group that gets the notifications. Telegram calls it message_thread_id. 0 = the general
    topic.`,
  from: setting("from", "Sender", sender, "")`
    The e-mail address of the sender.`,
  to: setting("to", "Recipients", recipients, [])`
    The e-mail addresses that get the notifications.`,
  username: setting("username", "User name", text("a user name"), "")`
    The user name for the login at the service. "" = no login.`,
  password: setting("password", "Password", secret, "")`
    The password for the login at the service. "file://PATH" = a file with it.`,
  startTls: setting("start_tls", "Require STARTTLS", trueOrFalse, true, "trust")`
    Whether the mail server has to encrypt the connection. false: with "smtp://", the mail and the password travel in
    clear text.`,
  serverName: setting("server_name", "Server name", hostName, "", "trust")`
    The name that the mail server's certificate must have. "" = the host in the URL.`,
  heloName: setting("helo_name", "EHLO name", hostName, "")`
    The name with which the broker greets the mail server. "" = the host name of the machine if it has a public domain,
    and else the domain of the sender.`,
  body: setting("body", "Body template", text("JSON with placeholders"), "", "trust")`
    The JSON to post, with \${title} and \${text} inside its strings. Logs and dumps show it, so write secrets as
    \${token} and \${password}. "" = the broker's own JSON.`,
  headers: setting("headers", "Headers", secretHeaders, [])`
    Further headers of each request, as in ["X-Key: secret"]. Logs and dumps do not show the values.`,
  ca: setting("ca", "CA certificates", pemFile, "")`
    A PEM file with the CAs that may sign the server's certificate. "" = those of the system.`,
  topic: setting("topic", "Topic", mqttText, "")`
    The topic on which this broker publishes the notifications.`
}

const fields = {
  type,
  ...typeFields,
  minSeverity: setting("min_severity", "Minimum severity", choice(["info", "warning", "error", "critical"]), "warning")`
    The lowest severity that the channel reports: "info", "warning", "error" or "critical".`,
  kinds: setting("kinds", "Kinds of alerts", kindNames, [])`
    The kinds of alerts that the channel reports. Empty = all. \`emqttd ctl alerts kinds\` lists them.`
}

export const channelDefaults = defaultsOf(fields)

export const channels = namedSection({
  example: "phone",
  canWait: true,
  hasUniformTables: true,
  isLive: true,
  explanation: `
    Channels tell you when an alert begins and when it ends. Each table [channels.NAME] is one mail server, chat, pager,
    webhook or topic (docs/reference/channels.md).`,
  conditions: Object.values(typeFields).map((one) => onlyIf(type, typesWith(one.key), one)),
  fields
}, tableCodec(fields, channelDefaults))

export type ChannelSettings = (typeof channels.defaults)[number] & Dialling

const pageAddress = text(
  `an address, as in "https://broker.example.org:18083"`,
  (value) => value === "" || (/^https?:\/\/[\w.:[\]-]+(?:\/[\w./~-]*)?$/.test(value) && URL.canParse(value))
)

const brokerName = text("a name of at most 40 characters", (value) => /^\P{Cc}{0,40}$/u.test(value))
const timeZone = text(`a time zone, as in "Europe/Berlin"`, isTimeZone)

export const alerts = section({
  isLive: true,
  explanation: `
    The heartbeat, and the name, times and links in notifications (docs/reference/channels.md).`,
  fields: {
    heartbeatUrl: setting("heartbeat_url", "Heartbeat URL", secretAddress(["http", "https"]), "")`
      An address that the broker requests as long as its health is not failing. A service such as Healthchecks or Uptime
      Kuma tells you when the requests stop. \${node} stands for the name of the node. "" = no heartbeat. "file://PATH" =
      a file with it.`,
    heartbeatMillis: setting("heartbeat_interval", "Heartbeat interval", duration("1s", "1d"), "1m")`
      Time between two requests, {range}.`,
    dashboardUrl: setting("dashboard_url", "Address of the dashboard", pageAddress, "")`
      The address at which the readers of notifications reach the dashboard. Notifications then link to it and to its
      manual. "" = they link to the public manual.`,
    brokerName: setting("broker_name", "Name of the broker", brokerName, "")`
      The name of this broker in the titles of notifications, such as "Cabin". "" = the name of the node, if you have
      set one.`,
    timeZone: setting("time_zone", "Time zone", timeZone, "")`
      The time zone of the times in notifications, such as "Europe/Berlin". "" = the zone of the machine, which is
      usually UTC in a container.`
  }
})

export type AlertsSettings = typeof alerts.defaults & Dialling
