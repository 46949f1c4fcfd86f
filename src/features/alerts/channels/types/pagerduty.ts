// The channel "pagerduty": the Events API v2. Each kind of alert is one incident, which is resolved when none of the
// kind is active. Its dedup key is the same on all nodes, so a retry or another sender opens no second incident.
import { Effect } from "effect"
import type { Severity } from "../../../../metrics/AlertKind.ts"
import { ChannelFailed, type Notification } from "../Channel.ts"
import {
  alertsPage,
  begunSection,
  byKind,
  noticeSection,
  type Section,
  shortened,
  subjectsOf,
  testSection
} from "./digest.ts"
import { openWeb } from "./openWeb.ts"
import type { OpenChannel } from "./readChannel.ts"

const eventsApi = "https://events.pagerduty.com/v2/enqueue"
const limits = { summary: 1_024, key: 255, cluster: 100 }

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const post = yield* openWeb({ ...channel, url: channel.url || eventsApi, secrets: [channel.token] })
  const cluster = shortened(host.currentSettings.cluster.name, limits.cluster)
  const event = (name: string, action: "trigger" | "resolve", rest: object = {}) =>
    post({
      routing_key: channel.token,
      event_action: action,
      dedup_key: shortened(`${cluster}/${channel.name}/${name}`, limits.key),
      ...rest
    })

  const trigger = (name: string, source: string, severity: Severity, section: Section, about = section.quotes[0]) =>
    event(name, "trigger", {
      payload: {
        summary: shortened(about === undefined ? section.heading : `${section.heading}: ${about}`, limits.summary),
        source,
        severity,
        class: name,
        custom_details: { details: section.quotes, notes: section.notes }
      },
      client: "emqttd",
      client_url: alertsPage(host),
      links: section.manual === undefined ? [] : [{ href: section.manual, text: "Manual" }]
    })

  /** A trigger without a response may have opened the incident too. */
  const test = Effect.fnUntraced(function* (node: string) {
    const resolve = Effect.retry(event("test", "resolve"), { times: 1 })
    yield* Effect.tapError(
      trigger("test", node, "info", testSection(host)),
      ({ isPermanent }) => isPermanent ? Effect.void : Effect.ignore(event("test", "resolve"))
    )
    yield* Effect.mapError(
      resolve,
      ({ isPermanent, message, response }) =>
        new ChannelFailed({ isPermanent, response, message: `the incident of the test is still open: ${message}` })
    )
  }, Effect.uninterruptible)

  const send = Effect.fnUntraced(function* ({ active, began, ended, node, notices, silenced = [] }: Notification) {
    const open = new Map(byKind(active).map((rows) => [rows[0].kind, rows]))
    for (const begun of byKind(began)) {
      const [{ kind, node, severity }] = begun
      const rows = open.get(kind) ?? begun
      yield* trigger(kind, node, severity, begunSection(rows, host), subjectsOf(rows))
    }
    // The broker cannot know when the cause of a result is gone, so a person resolves its incident.
    for (const notice of notices) yield* trigger(`rule/${notice.rule}`, node, "warning", noticeSection(notice))
    for (const [{ kind }] of byKind([...ended, ...silenced])) if (!open.has(kind)) yield* event(kind, "resolve")
  })

  return { send: (notification) => notification.isTest ? test(notification.node) : send(notification) }
})
