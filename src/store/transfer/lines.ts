// The format of `emqttd store export` and `import`: lines of JSON, the same for every engine. Each line is an object
// with one key, which names its kind. Infinity becomes null, because JSON does not have it; bytes are base64. A
// delivery includes its message, so no line depends on another.
import { Option, Schema } from "effect"
import { clientKeyOf } from "../../config/sessionIds.ts"
import { maxWorkers } from "../../config/workerSettings.ts"
import { attemptReason } from "../../mqtt/Attempts.ts"
import type {
  DeliveryRow,
  MessageRow,
  RecordRow,
  RetainedRow,
  SessionRow,
  StoredContent,
  StoredDelivery,
  SubscriptionRow
} from "../Engine.ts"
import { currentLine } from "../migration/exports.ts"

export const exportVersion = 4

const Number0 = Schema.Number
const EndlessNumber = Schema.NullOr(Schema.Number)
const Bytes = Schema.String
const WorkerNumber = Schema.Int.check(Schema.isBetween({ minimum: 1, maximum: maxWorkers }))

const message = {
  packet: Bytes,
  shape: Number0,
  publisher: Schema.String,
  received_at: Number0,
  expires_at: Number0,
  id: Schema.optionalKey(Schema.Struct({ node: Schema.String, epoch: Number0, sequence: Number0 })),
  owner: Schema.optionalKey(Schema.String),
  attempts: Schema.optionalKey(Schema.Struct({ count: Number0, reason: Schema.String, mount_length: Number0 })),
  event_id: Schema.optionalKey(Schema.String)
}

const Line = Schema.Union([
  Schema.Struct({
    emqttd_store: Schema.Struct({
      version: Number0,
      session: Number0,
      message: Number0,
      committed_at: Number0,
      /** The workers whose stores follow each other in the export. Each store begins with such a line. */
      workers: Schema.optionalKey(Schema.Array(WorkerNumber))
    })
  }),
  Schema.Struct({
    session: Schema.Struct({
      session: Number0,
      client_id: Schema.String,
      expiry_millis: EndlessNumber,
      expires_at: EndlessNumber,
      connected: Schema.Boolean,
      will: Schema.NullOr(Schema.Struct({
        packet: Bytes,
        delay_seconds: Number0,
        due_at: EndlessNumber,
        by: Schema.optionalKey(Schema.String)
      })),
      zone: Schema.optionalKey(Schema.String),
      user_name: Schema.optionalKey(Schema.NullOr(Schema.String)),
      token: Schema.optionalKey(Number0),
      outdated: Schema.optionalKey(Schema.Boolean),
      /** "own" if the client has chosen the expiry. */
      expiry_setting: Schema.optionalKey(Schema.Union([EndlessNumber, Schema.Literal("own")])),
      reaches_tenants: Schema.optionalKey(Schema.Boolean),
      user_epoch: Schema.optionalKey(Number0),
      stale_from: Schema.optionalKey(Number0),
      left_at: Schema.optionalKey(Number0),
      owed: Schema.optionalKey(Schema.Struct({
        since: Schema.optionalKey(Number0),
        dropped_since: Schema.optionalKey(Number0),
        deletions: Schema.optionalKey(Schema.Array(Schema.String))
      })),
      owner: Schema.optionalKey(Schema.String),
      dead_letters: Schema.optionalKey(Schema.Struct({
        receiver: Schema.String,
        is_group: Schema.Boolean,
        reason: Schema.String,
        at: Number0,
        is_doubtful: Schema.Boolean
      }))
    })
  }),
  Schema.Struct({
    subscription: Schema.Struct({
      session: Number0,
      topic_filter: Schema.String,
      qos: Schema.Literals([0, 1, 2]),
      no_local: Schema.Boolean,
      retain_as_published: Schema.Boolean,
      retain_handling: Schema.Literals([0, 1, 2]),
      subscription_identifier: Number0,
      owed_qos: Schema.optionalKey(Number0),
      stream_place: Schema.optionalKey(Schema.String),
      automatic: Schema.optionalKey(Schema.Literal(true))
    })
  }),
  Schema.Struct({
    awaiting_pubrel: Schema.Struct({ session: Number0, packet_identifier: Number0, digest: Schema.Int })
  }),
  Schema.Struct({
    delivery: Schema.Struct({
      session: Number0,
      sequence: Number0,
      qos: Schema.Literals([1, 2]),
      retain: Schema.Boolean,
      topic_filter: Schema.String,
      subscription_identifiers: Schema.Array(Number0),
      state: Schema.Literals([0, 1, 2, 3]),
      packet_identifier: Number0,
      message: Schema.Struct({ message: Number0, ...message })
    })
  }),
  Schema.Struct({ retained: Schema.Struct({ topic: Schema.String, message: Schema.Struct(message) }) }),
  Schema.Struct({ record: Schema.Struct({ kind: Schema.String, key: Schema.String, value: Bytes }) })
])

export type Line = typeof Line.Type

const parseJson = Schema.decodeUnknownOption(Schema.fromJsonString(Schema.Unknown))
const decode = Schema.decodeUnknownOption(Line)

export const parseLine = (text: string): Line | undefined =>
  Option.getOrUndefined(Option.flatMap(parseJson(text), (json) => decode(currentLine(json))))

const endless = (value: number): number | null => value === Infinity ? null : value
const finite = (value: number | null): number => value ?? Infinity
const base64 = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64")
const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "base64"))

export const sessionLine = (
  {
    clientId,
    connected,
    deadLetters,
    expiresAt,
    expiryMillis,
    expirySetting,
    leftAt,
    outdated,
    owed,
    owner,
    reachesTenants,
    session,
    staleFrom,
    token,
    userEpoch,
    userName,
    will,
    zone
  }: SessionRow
): Line => ({
  session: {
    session,
    // With a tenant this is the id of the session, so that no version imports it as a client of the operator.
    client_id: clientKeyOf(clientId),
    expiry_millis: endless(expiryMillis),
    expires_at: endless(expiresAt),
    connected,
    will: will === null ? null : {
      packet: base64(will.packet),
      delay_seconds: will.delaySeconds,
      due_at: endless(will.dueAt),
      ...(will.by === undefined ? {} : { by: will.by })
    },
    ...(zone === undefined ? {} : { zone }),
    ...(userName === undefined ? {} : { user_name: userName }),
    ...(token === undefined ? {} : { token }),
    ...(outdated === true ? { outdated } : {}),
    ...(expirySetting === undefined ? {} : { expiry_setting: expirySetting === null ? "own" : endless(expirySetting) }),
    ...(reachesTenants === undefined ? {} : { reaches_tenants: reachesTenants }),
    ...(userEpoch === undefined ? {} : { user_epoch: userEpoch }),
    ...(staleFrom === undefined ? {} : { stale_from: staleFrom }),
    ...(leftAt === undefined ? {} : { left_at: leftAt }),
    ...owed && {
      owed: {
        ...(owed.since === undefined ? {} : { since: owed.since }),
        ...(owed.droppedSince === undefined ? {} : { dropped_since: owed.droppedSince }),
        ...(owed.deletions === undefined ? {} : { deletions: owed.deletions.split("\0") })
      }
    },
    ...(owner === undefined ? {} : { owner }),
    ...deadLetters && {
      dead_letters: {
        receiver: deadLetters.receiver,
        is_group: deadLetters.isGroup === true,
        reason: deadLetters.reason,
        at: deadLetters.at,
        is_doubtful: deadLetters.isDoubtful === true
      }
    }
  }
})

export const sessionOf = ({ session: row }: Extract<Line, { session: unknown }>): SessionRow => ({
  session: row.session,
  clientId: row.client_id,
  expiryMillis: finite(row.expiry_millis),
  expiresAt: finite(row.expires_at),
  connected: row.connected,
  will: row.will === null ? null : {
    packet: bytesOf(row.will.packet),
    delaySeconds: row.will.delay_seconds,
    dueAt: finite(row.will.due_at),
    ...(row.will.by === undefined ? {} : { by: row.will.by })
  },
  ...(row.zone === undefined ? {} : { zone: row.zone }),
  ...(row.user_name === undefined ? {} : { userName: row.user_name }),
  ...(row.token === undefined ? {} : { token: row.token }),
  ...(row.outdated === true ? { outdated: true } : {}),
  ...(row.expiry_setting === undefined
    ? {}
    : { expirySetting: row.expiry_setting === "own" ? null : finite(row.expiry_setting) }),
  ...(row.reaches_tenants === undefined ? {} : { reachesTenants: row.reaches_tenants }),
  ...(row.user_epoch === undefined ? {} : { userEpoch: row.user_epoch }),
  ...(row.stale_from === undefined ? {} : { staleFrom: row.stale_from }),
  ...(row.left_at === undefined ? {} : { leftAt: row.left_at }),
  ...row.dead_letters && {
    deadLetters: {
      receiver: row.dead_letters.receiver,
      ...row.dead_letters.is_group && { isGroup: true },
      reason: row.dead_letters.reason,
      at: row.dead_letters.at,
      ...row.dead_letters.is_doubtful && { isDoubtful: true }
    }
  },
  ...row.owed && {
    owed: {
      ...(row.owed.since === undefined ? {} : { since: row.owed.since }),
      ...(row.owed.dropped_since === undefined ? {} : { droppedSince: row.owed.dropped_since }),
      ...(row.owed.deletions === undefined ? {} : { deletions: row.owed.deletions.join("\0") })
    }
  },
  ...(row.owner === undefined ? {} : { owner: row.owner })
})

export const subscriptionLine = (row: SubscriptionRow): Line => ({
  subscription: {
    session: row.session,
    topic_filter: row.topicFilter,
    qos: row.qos,
    no_local: row.noLocal,
    retain_as_published: row.retainAsPublished,
    retain_handling: row.retainHandling,
    subscription_identifier: row.subscriptionIdentifier,
    ...(row.bookmark === undefined ? {} : { stream_place: row.bookmark }),
    ...(row.owedQos === undefined ? {} : { owed_qos: row.owedQos }),
    ...(row.isAutomatic && { automatic: true })
  }
})

export const subscriptionOf = ({ subscription: row }: Extract<Line, { subscription: unknown }>): SubscriptionRow => ({
  session: row.session,
  topicFilter: row.topic_filter,
  qos: row.qos,
  noLocal: row.no_local,
  retainAsPublished: row.retain_as_published,
  retainHandling: row.retain_handling,
  subscriptionIdentifier: row.subscription_identifier,
  ...(row.stream_place === undefined ? {} : { bookmark: row.stream_place }),
  ...(row.owed_qos === undefined ? {} : { owedQos: row.owed_qos }),
  ...(row.automatic && { isAutomatic: true })
})

const messageFields = ({ attempts, id, owner, ...row }: StoredContent): Schema.Struct.Type<typeof message> => ({
  packet: base64(row.packet),
  shape: row.shape,
  publisher: row.publisher,
  received_at: row.receivedAt,
  expires_at: row.expiresAt,
  ...id && { id },
  ...owner !== undefined && { owner },
  ...row.eventId !== undefined && { event_id: row.eventId },
  ...attempts && { attempts: { count: attempts.count, reason: attempts.reason, mount_length: attempts.mountLength } }
})

const messageOf = ({ attempts, id, owner, ...row }: ReturnType<typeof messageFields>): StoredContent => ({
  packet: bytesOf(row.packet),
  shape: row.shape,
  publisher: row.publisher,
  receivedAt: row.received_at,
  expiresAt: row.expires_at,
  id,
  owner,
  eventId: row.event_id,
  attempts: attempts &&
    { count: attempts.count, reason: attemptReason(attempts.reason), mountLength: attempts.mount_length }
})

export const deliveryLine = (row: StoredDelivery): Line => ({
  delivery: {
    session: row.session,
    sequence: row.sequence,
    qos: row.qos,
    retain: row.retain,
    topic_filter: row.topicFilter,
    subscription_identifiers: row.subscriptionIdentifiers,
    state: row.state,
    packet_identifier: row.packetIdentifier,
    message: { message: row.stored.message, ...messageFields(row.stored) }
  }
})

export const deliveryOf = (
  { delivery: row }: Extract<Line, { delivery: unknown }>
): { readonly row: DeliveryRow; readonly stored: MessageRow } => ({
  row: {
    session: row.session,
    sequence: row.sequence,
    message: row.message.message,
    qos: row.qos,
    retain: row.retain,
    topicFilter: row.topic_filter,
    subscriptionIdentifiers: row.subscription_identifiers,
    state: row.state,
    packetIdentifier: row.packet_identifier
  },
  stored: { message: row.message.message, ...messageOf(row.message) }
})

export const retainedLine = ({ message, topic }: RetainedRow): Line => ({
  retained: { topic, message: messageFields(message) }
})

export const retainedOf = (
  { retained: { message, topic } }: Extract<Line, { retained: unknown }>
): RetainedRow => ({ topic, message: messageOf(message) })

export const recordLine = ({ key, kind, value }: RecordRow): Line => ({ record: { kind, key, value: base64(value) } })

export const recordOf = ({ record: { key, kind, value } }: Extract<Line, { record: unknown }>): RecordRow => ({
  kind,
  key,
  value: bytesOf(value)
})
