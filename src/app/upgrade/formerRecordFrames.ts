// Translates the frames of the replicated records (cluster/replicas/Replica.ts) on a link to a node of 0.5.0. Pure.
import { FrameKind } from "../../cluster/Bus.ts"
import { BodyReader, BodyWriter } from "../../cluster/frameBody.ts"
import type { FrameTranslation } from "../../cluster/links/Link.ts"
import { splitKey } from "../../cluster/replicas/RecordReplica.ts"
import { bucketOf } from "../../cluster/replicas/Timestamps.ts"
import { replicatedTenantsBan } from "../../store/migration/records/access.ts"
import { currentRecord } from "../../store/migration/records/currentRecord.ts"
import type { RecordMigration } from "../../store/migration/records/RecordMigration.ts"
import { formerRecord } from "./formerRecord.ts"

const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

const convertChanges = (body: Uint8Array, convert: RecordMigration): Buffer => {
  const [from, to] = [new BodyReader(asBuffer(body)), new BodyWriter(body.length)]
  while (!from.atEnd) {
    const [time, node, replicated] = [from.uint64(), from.text(), from.text()]
    const [kind, key] = splitKey(replicated)
    const row = from.uint8() === 0 ? undefined : convert({ kind, key, value: from.data() })
    if (row === null) continue
    to.uint64(time).text(node).text(replicated).uint8(row === undefined ? 0 : 1)
    if (row !== undefined) to.data(row.value)
  }
  return asBuffer(to.written())
}

/**
 * This node drops the ban that 0.5.0 keeps while there are tenants. So it claims the latest version of that ban.
 * Otherwise the peer would send it again and again, and could not leave, because no member confirms all its records.
 */
const claimingTenantsBan = (timestamps: Uint8Array): Uint8Array =>
  timestamps[0] === bucketOf(replicatedTenantsBan)
    ? new BodyWriter().raw(timestamps).text(replicatedTenantsBan).uint64(Number.MAX_SAFE_INTEGER).text("").written()
    : timestamps

export const recordTranslations: ReadonlyArray<readonly [FrameKind, FrameTranslation]> = [
  [FrameKind.RecordDelta, {
    outgoing: (body) => convertChanges(body, formerRecord),
    incoming: (body) => convertChanges(body, currentRecord)
  }],
  [FrameKind.RecordRequest, { outgoing: claimingTenantsBan, incoming: (body) => body }]
]
