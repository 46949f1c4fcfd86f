// Finds the mistakes of TLS set-ups, the certificates that expire, and the renewals that fail.
import { Effect } from "effect"
import { basename } from "node:path"
import { isCaName } from "../../access/uploads/Upload.ts"
import { type OutboundFiles, outboundFiles } from "../../config/outboundFiles.ts"
import {
  certificateDue,
  certificateExpired,
  certificateExpiring,
  renewalFailing,
  tlsMisconfigured,
  tlsUnusable
} from "../../broker/listener/alerts.ts"
import type { Examination } from "../../broker/listener/certificates/TlsSetup.ts"
import { isAlertKind } from "../../metrics/AlertKind.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import { certificatesIn, fingerprintOf } from "../../base/platform/certificateChain.ts"
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { type ManagedNode, nodeName, oncePerNode } from "../../manage/server/ManagedNode.ts"
import { ownCaChecks } from "./ownCaChecks.ts"
import { examinedInForce } from "./examinedInForce.ts"
import type { OutboundInForce } from "../../broker/listener/certificates/examineSettings.ts"
import { examinationCode } from "../../broker/listener/certificates/tlsFindings.ts"

interface LastProbe {
  settings?: ManagedNode["currentSettings"]
  files: ReadonlyArray<OutboundFiles>
  outbound?: OutboundInForce
  examined: ReadonlyArray<Examination>
}

const lastProbeOf = oncePerNode((): LastProbe => ({ files: [], examined: [] }))

const allExamined = (node: ManagedNode): ReadonlyArray<Examination> => [
  ...examinedInForce(node),
  ...lastProbeOf(node).outbound?.all.map((one) => one.examined()) ?? []
]

/** The broker's own CAs have an alert of their own, which comes much earlier. */
const isOwnCa = ({ builtIn: { uploads } }: ManagedNode, fingerprint: string): boolean =>
  uploads.all().some(({ name, text }) =>
    isCaName(name) && certificatesIn(text).map(fingerprintOf).includes(fingerprint)
  )

const ofTls: AlertCheck = {
  kinds: [tlsUnusable, tlsMisconfigured, certificateExpired, certificateExpiring, certificateDue],
  isDue: (node) => {
    const { examined, settings } = lastProbeOf(node)
    const now = allExamined(node)
    return settings !== node.currentSettings || now.length !== examined.length ||
      now.some((one, index) => one !== examined[index])
  },
  probe: Effect.fnUntraced(function* (node) {
    const last = lastProbeOf(node)
    if (last.settings !== node.currentSettings) last.files = outboundFiles(last.settings = node.currentSettings)
    if (last.files.length > 0) last.outbound ??= new (yield* examinationCode).OutboundInForce()
    if (last.outbound !== undefined) yield* last.outbound.refresh(last.files, node.services.log)
    last.examined = allExamined(node)
    // An alert shows the last message for its subject.
    return last.examined.flatMap(({ findings }) => findings.toReversed())
      .filter(({ expiring }) => expiring === undefined || !isOwnCa(node, expiring))
      .flatMap(({ alerting: kind, message, setting }) => isAlertKind(kind) ? [{ kind, subject: setting, message }] : [])
  })
}

function* ofAcme(node: ManagedNode): Iterable<Finding> {
  const status = node.acmeStatus()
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
    since: since ? node.services.scheduler.clock.fromSystemTime(since) : undefined
  }
}

const ofRenewals: AlertCheck = {
  kinds: [renewalFailing],
  *find(node) {
    yield* ofAcme(node)
    for (const { file, reason } of node.renewalFailures()) {
      const subject = `${basename(file)} on ${nodeName(node)}`
      yield { kind: renewalFailing, subject, message: `The renewal has failed: ${reason}` }
    }
  }
}

export const checks: ReadonlyArray<AlertCheck> = [ofTls, ofRenewals, ...ownCaChecks]
