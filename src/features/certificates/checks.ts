// Finds the mistakes of TLS set-ups, the certificates that expire, and the renewals that fail.
import { Effect } from "effect"
import { basename } from "node:path"
import { isCaName } from "../../access/uploads/Upload.ts"
import { certificatesIn, fingerprintOf } from "../../base/platform/certificateChain.ts"
import {
  certificateDue,
  certificateExpired,
  certificateExpiring,
  renewalFailing,
  tlsMisconfigured,
  tlsUnusable
} from "../../broker/listener/alerts.ts"
import type { OutboundInForce } from "../../broker/listener/certificates/examineSettings.ts"
import { examinationCode } from "../../broker/listener/certificates/tlsFindings.ts"
import type { Examination } from "../../broker/listener/certificates/TlsSetup.ts"
import { type OutboundFiles, outboundFiles } from "../../config/outboundFiles.ts"
import type { Settings } from "../../config/Settings.ts"
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { examinedInForce } from "../../manage/listeners/examinedInForce.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { isAlertKind } from "../../metrics/AlertKind.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import { ownCaChecks } from "./ownCaChecks.ts"
import type { AcmeStatus, RenewalStatus } from "./renewal/RenewalStatus.ts"

type Needs = Parts<
  "builtIn" | "clusteredNode" | "currentSettings" | "httpAddresses" | "listeners" | "log" | "scheduler"
>

interface LastProbe {
  settings?: Settings
  files: ReadonlyArray<OutboundFiles>
  outbound?: OutboundInForce
  examined: ReadonlyArray<Examination>
}

const allExamined = (
  node: Parts<"clusteredNode" | "httpAddresses" | "listeners">,
  last: LastProbe
): ReadonlyArray<Examination> => [
  ...examinedInForce(node),
  ...last.outbound?.all.map((one) => one.examined()) ?? []
]

/** The broker's own CAs have an alert of their own, which comes much earlier. */
const isOwnCa = ({ builtIn: { uploads } }: Parts<"builtIn">, fingerprint: string): boolean =>
  uploads.all().some(({ name, text }) =>
    isCaName(name) && certificatesIn(text).map(fingerprintOf).includes(fingerprint)
  )

const ofTls = (last: LastProbe): AlertCheck<Needs> => ({
  kinds: [tlsUnusable, tlsMisconfigured, certificateExpired, certificateExpiring, certificateDue],
  isDue: (node) => {
    const { examined, settings } = last
    const now = allExamined(node, last)
    return settings !== node.currentSettings || now.length !== examined.length ||
      now.some((one, index) => one !== examined[index])
  },
  probe: Effect.fnUntraced(function* (node) {
    if (last.settings !== node.currentSettings) last.files = outboundFiles(last.settings = node.currentSettings)
    if (last.files.length > 0) last.outbound ??= new (yield* examinationCode).OutboundInForce()
    if (last.outbound !== undefined) yield* last.outbound.refresh(last.files, node.log)
    last.examined = allExamined(node, last)
    // An alert shows the last message for its subject.
    return last.examined.flatMap(({ findings }) => findings.toReversed())
      .filter(({ expiring }) => expiring === undefined || !isOwnCa(node, expiring))
      .flatMap(({ alerting: kind, message, setting }) => isAlertKind(kind) ? [{ kind, subject: setting, message }] : [])
  })
})

function* ofAcme(node: Parts<"currentSettings" | "scheduler">, status: AcmeStatus | undefined): Iterable<Finding> {
  if (status === undefined) return
  const kind = renewalFailing
  const { failure, renewsAt } = status
  if (failure === undefined) {
    if (renewsAt === undefined) yield { kind, subject: "acme", message: "The broker waits for its certificate." }
    return
  }
  const { reason, retryAt, since } = failure
  if (retryAt === undefined) {
    yield { kind, subject: `acme on ${nodeName(node)}`, message: `The broker cannot order: ${reason}` }
    return
  }
  const seconds = Math.max(0, Math.ceil((retryAt - Date.now()) / 1000))
  const what = renewsAt === undefined ? "order" : "renewal"
  yield {
    kind,
    subject: "acme",
    message: `The ${what} has failed: ${reason} (next attempt in ${seconds} s)`,
    since: since ? node.scheduler.clock.fromSystemTime(since) : undefined
  }
}

const ofRenewals = (renewal: RenewalStatus["Service"]): AlertCheck<Parts<"currentSettings" | "scheduler">> => ({
  kinds: [renewalFailing],
  *find(node) {
    yield* ofAcme(node, renewal.acmeStatus())
    for (const { file, reason } of renewal.renewalFailures()) {
      const subject = `${basename(file)} on ${nodeName(node)}`
      yield { kind: renewalFailing, subject, message: `The renewal has failed: ${reason}` }
    }
  }
})

export const makeChecks = (renewal: RenewalStatus["Service"]): ReadonlyArray<AlertCheck<Needs>> => [
  ofTls({ files: [], examined: [] }),
  ofRenewals(renewal),
  ...ownCaChecks
]
