// The broker's own copy of a source's offsets. Kafka deletes the offsets of a group after some days without a commit.
// Without this copy, the source would then take itself for new, and skip all that has come meanwhile.
import { Schema } from "effect"
import { jsonCodec, type RecordKind } from "../../../store/RecordKind.ts"

const Checkpoint = Schema.Struct({
  /** The name of the source. */
  name: Schema.String,
  /** The Kafka cluster, the topic and the group that the offsets are for. */
  of: Schema.String,
  /** "" if Kafka has none. A topic that is made again has another id. */
  topic_id: Schema.String,
  /** By partition. Empty if the topic did not exist yet. */
  offsets: Schema.Array(Schema.Int)
})
export type Checkpoint = typeof Checkpoint.Type

export const checkpointKind: RecordKind<Checkpoint> = {
  name: "kafka_checkpoint",
  title: "offsets of Kafka sources",
  codec: jsonCodec(Checkpoint),
  limit: () => 10_000,
  share: { by: "operator" },
  // Kafka has the offsets too, so a joining node needs no consent to lose them.
  join: { needsConsent: () => false, kept: (rows) => rows },
  deletion: "expires",
  damage: "report",
  backup: "whole"
}
