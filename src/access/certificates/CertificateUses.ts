// When each issued client certificate has connected, on any node. So a device that sleeps still counts as its user.
import { Schema } from "effect"
import { jsonCodec, mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import { NamedRecords, type RecordJournal } from "../../store/ReplicatedRecords.ts"

/** Times are in ms since 1970. */
const Use = Schema.Struct({
  /** The serial number. */
  name: Schema.String,
  common_name: Schema.String,
  issued_at: Schema.Finite,
  first_at: Schema.Finite,
  /** It may be a week behind. */
  last_at: Schema.Finite
})
type Use = typeof Use.Type

/** Only an issued certificate has a record. Both sides of a split may have issued their limit. */
const maxUses = 200_000

export const certificateUseKind: RecordKind<Use> = {
  name: "certificate_use",
  title: "uses of client certificates",
  codec: jsonCodec(Use),
  limit: () => maxUses,
  share: { by: "broker", rule: "Each certificate that the operator has issued has one record." },
  join: { ...mergeByKey, describe: ({ length }) => [`uses of client certificates: ${length}`] },
  deletion: "never",
  damage: "report",
  backup: "whole"
}

export class CertificateUses extends NamedRecords<Use> {
  /** By common name: the use of the certificate that was issued last. */
  readonly newest = new Map<string, Use>()

  constructor(journal: RecordJournal) {
    super(journal, certificateUseKind, () => maxUses)
  }

  protected override restore(key: string, use: Use): void {
    super.restore(key, use)
    if (use.issued_at >= (this.newest.get(use.common_name)?.issued_at ?? 0)) this.newest.set(use.common_name, use)
  }

  protected override write(key: string, use: Use, value?: Uint8Array): number {
    this.restore(key, use)
    return super.write(key, use, value)
  }
}
