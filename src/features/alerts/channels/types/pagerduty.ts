// The channel "pagerduty": the Events API v2. It pages only for a new dedup key. So each alert about something that the
// operator watches or has named is one incident, and the other alerts share one for each kind. A key is the same on all
// nodes, so a retry or another sender opens no second incident.
import { Effect } from "effect"
import { hash } from "node:crypto"
import type { Severity } from "../../../../metrics/AlertKind.ts"
import type { AlertRow } from "../../../../metrics/AlertRow.ts"
import { ChannelFailed, type Notification } from "../Channel.ts"
import { isOfWatch } from "./deviceWords.ts"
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

/** A hash, because a subject can be longer than a key. */
const incidentOf = (row: AlertRow): string =>
  isOfWatch(row) || row.name !== undefined ? `${row.kind}/${hash("sha256", row.subject).slice(0, 16)}` : row.kind

const byIncident = (rows: ReadonlyArray<AlertRow>) =>
  new Map(
    [...Map.groupBy(byKind(rows).flat(), incidentOf)].flatMap(([key, all]) => byKind(all).map((one) => [key, one]))
  )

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
        class: name.replace(/\/[^/]*$/, ""),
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

  /** A retry goes on where it has failed, or a long notification would never get past PagerDuty's rate limit. */
  let progress = { id: "", sent: new Set<string>() }

  const send = Effect.fnUntraced(function* ({ active, began, ended, id, node, notices, silenced = [] }: Notification) {
    const open = byIncident(active)
    const events = new Map<string, Effect.Effect<void, ChannelFailed>>()
    for (const [key, begun] of byIncident(began)) {
      const [[{ node, severity }], rows] = [begun, open.get(key) ?? begun]
      events.set(`+${key}`, trigger(key, node, severity, begunSection(rows, host), subjectsOf(rows)))
    }
    // The broker cannot know when the cause of a result is gone, so a person resolves its incident.
    for (const notice of notices) {
      const key = `rule/${notice.rule}/${id}`
      events.set(`+${key}`, trigger(key, node, "warning", noticeSection(notice)))
    }
    for (const key of byIncident([...ended, ...silenced]).keys()) {
      if (!open.has(key)) events.set(`-${key}`, event(key, "resolve"))
    }
    const { sent } = progress = progress.id === id ? progress : { id, sent: new Set() }
    for (const [name, one] of events) if (!sent.has(name)) yield* Effect.map(one, () => sent.add(name))
    sent.clear()
  })

  return { send: (notification) => notification.isTest ? test(notification.node) : send(notification) }
})
