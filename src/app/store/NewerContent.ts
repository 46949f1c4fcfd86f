// Counts the content of an export that earlier releases import without an error, but never use. For `emqttd store export`.
import { accountKind } from "../../access/accounts/Account.ts"
import { clientCertificateKind } from "../../access/certificates/ClientCertificates.ts"
import { keyKind } from "../../access/keys/ApiKey.ts"
import { uploadKind } from "../../config/guard/filesFolder.ts"
import { isOfClient } from "../../config/sessionIds.ts"
import { revisionKind } from "../../config/stored/Revision.ts"
import { deadLetterKind } from "../../messageRules/DeadLetters.ts"
import { stateKind } from "../../plugin/PluginStates.ts"
import { delayedKind } from "../../publish/delayed/DelayedMessage.ts"
import { groupOfRow } from "../../session/groups/Line.ts"
import { increment } from "../../std/collections.ts"
import { lossKind } from "../../store/Loss.ts"
import { type Line, sessionOf } from "../../store/transfer/lines.ts"
import { logKind } from "../../stream/log/records.ts"

const after2 = (content: string) => `release 0.2.0 and earlier cannot use ${content}`
const after1 = (content: string) => `release 0.1.0 cannot use ${content}`

const ofRecords = new Map([
  [accountKind, after2("accounts for the dashboard")],
  [
    clientCertificateKind,
    "releases without `ctl certificates revoke` ignore client certificates and their revocations"
  ],
  [delayedKind, after2("delayed messages")],
  [logKind, after2("logs of streams")],
  [revisionKind, after2("revisions of stored settings, with their authentication and access rules")],
  [uploadKind, after2("uploaded certificates and keys")],
  [lossKind, after2("reports of damage")],
  [keyKind, after1("API keys")],
  [stateKind, after1("values of plugins")],
  [deadLetterKind, after1("refused results of message rules")]
])

export class NewerContent {
  private readonly counts = new Map<string, number>()
  /** The deliveries of a session follow its line. */
  private ofDeliveries: string | undefined

  count(lines: ReadonlyArray<Line>): void {
    for (const line of lines) {
      const warning = this.warningOf(line)
      if (warning !== undefined) increment(this.counts, warning)
    }
  }

  get warnings(): ReadonlyArray<string> {
    return Array.from(this.counts, ([warning, count]) => `${warning}: ${count} in this export`).sort()
  }

  private warningOf(line: Line): string | undefined {
    if ("delivery" in line) return this.ofDeliveries
    if ("record" in line) return ofRecords.get(line.record.kind)
    if ("subscription" in line && "stream_place" in line.subscription) return after2("subscriptions to streams")
    if ("session" in line) this.ofDeliveries = ofQueue(line)
    return undefined
  }
}

const ofQueue = (line: Extract<Line, { session: unknown }>): string | undefined => {
  if (groupOfRow(sessionOf(line)) !== undefined) return after2("messages in the queues of shared groups")
  return isOfClient(line.session.zone ?? "") ? undefined : after1("messages for bridges and message rules")
}
