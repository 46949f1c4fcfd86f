// The one error of the Kafka client, and the meaning of Kafka's error codes.
import { Data } from "effect"
import { protocolErrors, protocolErrorsCodesById } from "./wire.ts"

/** "unavailable" passes by itself, "setting" needs the operator, and "data" is caused by a record. */
export type KafkaFailureKind = "unavailable" | "setting" | "data"

export class KafkaFailed extends Data.TaggedError("KafkaFailed")<{
  readonly kind: KafkaFailureKind
  /** Kafka's error code, or 0 if the error does not come from a response. */
  readonly code: number
  /** Such as NOT_LEADER_OR_FOLLOWER, or "" with code 0. */
  readonly codeName: string
  /** It has no secret. */
  readonly message: string
}> {}

/** The node works, but has none of the versions of a request. */
export class VersionMissing extends KafkaFailed {}

export const kafkaFailed = (kind: KafkaFailureKind, message: string): KafkaFailed =>
  new KafkaFailed({ kind, code: 0, codeName: "", message })

/** The codes that callers treat in a way of their own. */
export const KafkaCode = {
  UnknownServerError: -1,
  OffsetOutOfRange: 1,
  UnknownTopicOrPartition: 3,
  LeaderNotAvailable: 5,
  BrokerNotAvailable: 8,
  MessageTooLarge: 10,
  CoordinatorNotAvailable: 15,
  InvalidTopic: 17,
  RecordListTooLarge: 18,
  UnknownMemberId: 25,
  TopicAuthorizationFailed: 29,
  InvalidTimestamp: 32,
  PolicyViolation: 44,
  OutOfOrderSequenceNumber: 45,
  DuplicateSequenceNumber: 46,
  InvalidProducerEpoch: 47,
  InvalidProducerIdMapping: 49,
  SaslAuthenticationFailed: 58,
  UnknownProducerId: 59,
  InvalidRecord: 87,
  ProducerFenced: 90
} as const

/** Kafka has forgotten the producer, or has lost records that it had accepted. A new producer ID helps. */
export const ofProducerId: ReadonlySet<number> = new Set([
  KafkaCode.OutOfOrderSequenceNumber,
  KafkaCode.InvalidProducerEpoch,
  KafkaCode.UnknownProducerId,
  KafkaCode.InvalidProducerIdMapping,
  KafkaCode.ProducerFenced
])

/** For these codes, Kafka's own rule does not decide the kind. */
const exceptions: ReadonlyMap<number, KafkaFailureKind> = new Map([
  // Java's client gives up, but the next attempt may succeed.
  ...[
    KafkaCode.UnknownServerError,
    KafkaCode.OffsetOutOfRange,
    KafkaCode.BrokerNotAvailable,
    KafkaCode.PolicyViolation,
    ...ofProducerId
  ].map((code) => [code, "unavailable"] as const),
  ...[KafkaCode.MessageTooLarge, KafkaCode.RecordListTooLarge, KafkaCode.InvalidTimestamp, KafkaCode.InvalidRecord]
    .map((code) => [code, "data"] as const),
  // Java's client would create the topic, and this one never does.
  [KafkaCode.UnknownTopicOrPartition, "setting"]
])

const meanings: ReadonlyMap<number, string> = new Map([
  [1, "the partition does not have this offset"],
  [2, "a batch arrived damaged, or an old Kafka got a record without a key for a compacted topic"],
  [3, "the topic or partition does not exist. Create it in Kafka"],
  [5, "the partition has no leader"],
  [6, "the leader of the partition has changed"],
  [7, "the replicas did not respond in time"],
  [10, "the record is larger than max.message.bytes of the topic"],
  [14, "the coordinator is loading"],
  [15, "the coordinator is not available"],
  [16, "the coordinator has changed"],
  [17, "the name of the topic is invalid, or the topic is internal"],
  [18, "the batch is larger than segment.bytes of the topic"],
  [19, "the partition has fewer in-sync replicas than min.insync.replicas"],
  [20, "the partition has fewer in-sync replicas than min.insync.replicas"],
  [24, "the name of the group is invalid"],
  [25, "other consumers are members of the group. Choose a group of its own"],
  [29, "Kafka's ACLs deny access to the topic"],
  [30, "Kafka's ACLs deny access to the group"],
  [31, "Kafka's ACLs deny the operation. Before Kafka 2.8, a producer needs IdempotentWrite on the cluster"],
  [32, "the timestamp of the record is outside the range that the topic allows"],
  [33, "the listener does not offer this SASL mechanism"],
  [34, "the listener does not use SASL. Remove sasl_mechanism, or choose another port"],
  [35, "the server does not support this version of the request"],
  [43, "the message format of the topic is older than that of Kafka 0.11"],
  [44, "a policy of the server refuses the request. Event Hubs throttles in this way"],
  [58, "Kafka rejects the credentials"],
  [76, "the server or the topic does not support the compression"],
  [87, "Kafka rejects the record. A compacted topic, for example, needs a key"]
])

const longestDetail = 300

/** `subject` is such as `topic "a"`. `detail` is the server's own text. An unknown code counts as "unavailable". */
export const failureOf = (code: number, subject: string, detail?: string | null): KafkaFailed => {
  const codeName = protocolErrorsCodesById[code] ?? `error ${code}`
  // The library generates this table from the class Errors of Kafka.
  const known = protocolErrors[codeName]
  const kind = exceptions.get(code) ?? (known?.canRetry === false ? "setting" : "unavailable")
  const meaning = meanings.get(code) ?? known?.message.replace(/\.$/, "") ?? "Kafka refuses the request"
  const said = detail ? `: ${detail.slice(0, longestDetail)}` : ""
  return new KafkaFailed({ kind, code, codeName, message: `${subject}: ${meaning} (${codeName}${said})` })
}
