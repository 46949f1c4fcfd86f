// The channel "alertmanager": posts alerts to the API v2, as Prometheus does. The labels identify an alert, so they
// have nothing that changes. An active alert ends by itself unless it is posted again.
import { Clock, Effect } from "effect"
import type { AlertRow } from "../../../../metrics/AlertRow.ts"
import type { Notification } from "../Channel.ts"
import { alertsPage, manualUrl, noticeSection, printable, type Section, shortened, testSection } from "./digest.ts"
import { openWeb, withLogin } from "./openWeb.ts"
import type { OpenChannel } from "./readChannel.ts"

const path = "/api/v2/alerts"
const refreshMillis = 60_000
/** Outlasts some lost requests, and the takeover by another node. */
const validMillis = 5 * refreshMillis
/** Alertmanager waits 30 s by default before it notifies. */
const testMillis = 60_000
const longestMessage = 2_000

const timeText = (time: number): string => new Date(time).toISOString()

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const url = new URL(channel.url)
  url.pathname = url.pathname.replace(/(?:\/api\/v2\/alerts)?\/?$/, path)
  const post = yield* openWeb({ ...withLogin(channel), url: url.href })
  const common = { service: "emqttd", cluster: host.currentSettings.cluster.name }

  /** Alertmanager refuses an alert that ends before it starts, as it can after a step of the clock. */
  const alertOf = (labels: object, annotations: object, startsAt: number, endsAt: number) => ({
    labels: { ...labels, ...common },
    annotations,
    startsAt: timeText(Math.min(startsAt, endsAt)),
    endsAt: timeText(endsAt),
    generatorURL: alertsPage(host)
  })
  const ofRow = (row: AlertRow, endsAt: number) =>
    alertOf(
      { alertname: row.kind, severity: row.severity, node: row.node, subject: printable(row.subject) },
      {
        summary: row.title,
        description: shortened(printable(row.message), longestMessage),
        advice: row.advice,
        count: String(row.count),
        runbook_url: manualUrl(row.manual, host)
      },
      row.started_at,
      endsAt
    )
  const annotationsOf = ({ heading, notes, quotes }: Section) => ({
    summary: heading,
    description: [...quotes, ...notes].join("\n")
  })

  const send = Effect.fnUntraced(function* ({ active, ended, id, isTest, notices, silenced = [] }: Notification) {
    // oxlint-disable-next-line no-restricted-properties -- Alertmanager compares the times with its own calendar
    const now = yield* Clock.currentTimeMillis
    const keyOf = ({ kind, node, subject }: AlertRow) => `${kind} ${node} ${subject}`
    const open = new Set(active.map(keyOf))
    const test = { alertname: "test", severity: "info" }
    const alerts = [
      ...[...ended, ...silenced].filter((row) => !open.has(keyOf(row))).map((row) => ofRow(row, now)),
      ...active.map((row) => ofRow(row, now + validMillis)),
      ...notices.map((notice) => {
        // Alertmanager would take further results with the same labels for a repetition.
        const labels = { alertname: "message_rule", severity: "warning", subject: notice.rule, notification: id }
        return alertOf(labels, annotationsOf(noticeSection(notice)), now, now + validMillis)
      }),
      ...isTest ? [alertOf(test, annotationsOf(testSection(host)), now, now + testMillis)] : []
    ]
    if (alerts.length > 0) yield* post(alerts)
  })
  return { send, refreshMillis }
})
