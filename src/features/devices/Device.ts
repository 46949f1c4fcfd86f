// One device at one moment: its entry in the list, overlaid by its connection. It is made for one look and not kept.
// All times are of the broker's clock, in ms, and 0 stands for never.
import { shownName } from "../../broker/connection/connectionLog.ts"
import type { DeviceConnection } from "../../broker/connection/ConnectionServices.ts"
import { shownId } from "../../config/sessionIds.ts"
import { ownerOf } from "../../metrics/ledger/Owner.ts"
import {
  causeIn,
  clientIdOf,
  type DeviceRecord,
  dropsIn,
  joinRecords,
  originOf,
  slotOfOwner,
  type TimeField,
  timelineIn,
  timeOf,
  unpack
} from "./DeviceRecord.ts"
import { type Cause, knownCause } from "./state/causes.ts"
import type { DeviceFacts, Status } from "./state/decideStatus.ts"
import { isDrop, isFlapping } from "./state/flapping.ts"

/** An id that stays connected for this long is established. */
export const stayMillis = 10 * 60_000

export class Device {
  readonly clientId: string
  /** Undefined while it is offline. */
  readonly connection: DeviceConnection | undefined
  /** Undefined during its first connection. */
  private readonly packed: string | undefined

  constructor(clientId: string, packed: string | undefined, connection: DeviceConnection | undefined) {
    this.clientId = clientId
    this.packed = packed
    this.connection = connection
  }

  get isOnline(): boolean {
    return this.connection !== undefined
  }

  /** True if it has been refused since its last connection. */
  get isRefused(): boolean {
    return !this.isOnline && this.stored("refused_at") > this.connectedAt
  }

  get firstSeenAt(): number {
    return this.stored("first_seen_at") || this.connectedAt
  }

  get connectedAt(): number {
    return this.connection?.connectedAt ?? this.stored("connected_at")
  }

  get disconnectedAt(): number {
    return this.stored("disconnected_at")
  }

  get messageAt(): number {
    return this.connection?.lastMessage?.lastMessageAt || this.stored("message_at")
  }

  /** Its last connect, message or disconnect. */
  get lastSeenAt(): number {
    return Math.max(this.connectedAt, this.messageAt, this.disconnectedAt)
  }

  /** The client id of its last connection, if the device is listed under its login. Otherwise it is "". */
  get connectsAs(): string {
    const used = this.connection?.subject.clientId
    if (used === undefined) return this.packed === undefined ? "" : clientIdOf(this.packed)
    return used === shownId(this.clientId) ? "" : used
  }

  /** Set if only messages report the device (gateways/Sensor.ts). */
  get reportedBy(): { readonly gateway: string | null; readonly reported_name: string | null } | undefined {
    return undefined
  }

  /** Its user name and its address as one text. */
  get origin(): string {
    const { connection, packed } = this
    if (connection === undefined) return packed === undefined ? "" : originOf(packed)
    return `${shownName(connection.subject.userName) ?? ""}\0${connection.subject.address ?? ""}`
  }

  /** The recorded part of its timeline. */
  get timeline(): string {
    return this.packed === undefined ? "" : timelineIn(this.packed)
  }

  /** Its last connect and its last disconnect, oldest first. */
  get events(): ReadonlyArray<Status> {
    const connect: Status = { state: "online", cause: undefined, since: this.connectedAt }
    const since = this.isOnline ? Math.min(this.disconnectedAt, this.connectedAt) : this.disconnectedAt
    const disconnect: Status = { state: "offline", cause: this.cause("cause"), since }
    return this.isOnline ? [disconnect, connect] : [connect, disconnect]
  }

  /** The facts that follow from its connections. `Devices.factsOf` adds those of watches and silences. */
  facts(now: number, systemNow: number): DeviceFacts {
    const { connectedAt, disconnectedAt, isOnline, packed } = this
    if (packed === undefined) return { isOnline, connectedAt }
    const cause = this.cause("cause")
    return {
      isOnline,
      connectedAt,
      ended: disconnectedAt === 0 ? undefined : { cause, since: disconnectedAt },
      refused: this.isRefused
        ? { cause: this.cause("refusal_cause"), since: this.stored("refused_since") || this.stored("refused_at") }
        : undefined,
      flapping: isFlapping(dropsIn(packed), disconnectedAt, now)
        ? { cause, since: this.stored("drops_since") }
        : undefined,
      hasExpiredCertificate: (this.stored("certificate_until") || Infinity) < systemNow
    }
  }

  /** All fields. This costs ten times as much as one of the others. With `reason` its connection ends now. */
  record(now: number, reason?: string, cause: Cause = "unknown"): DeviceRecord {
    const { connection, packed } = this
    if (connection === undefined) return unpack(packed ?? "")
    const { lastMessage, subject, version } = connection
    // A connection can be taken over before it has written its CONNACK.
    const connectedAt = connection.connectedAt || now
    const record: DeviceRecord = {
      first_seen_at: connectedAt,
      connected_at: connectedAt,
      disconnected_at: reason === undefined ? 0 : now,
      message_at: lastMessage?.lastMessageAt ?? 0,
      refused_at: 0,
      user_name: shownName(subject.userName) ?? "",
      address: subject.address ?? "",
      topic: lastMessage?.lastTopic ?? "",
      reason: reason ?? "",
      refusal: "",
      client_id: this.connectsAs,
      protocol: version,
      owner_slot: slotOfOwner(ownerOf(subject)),
      is_established: now - connectedAt >= stayMillis,
      cause: reason === undefined ? "" : cause,
      refusal_cause: "",
      refused_since: 0,
      drops: reason !== undefined && isDrop(cause) ? 1 : 0,
      drops_since: 0,
      certificate_until: connection.socket?.peerCertificate?.expiresAt ?? 0,
      timeline: ""
    }
    return packed === undefined ? record : joinRecords(record, unpack(packed))
  }

  private cause(field: "cause" | "refusal_cause"): Cause {
    return knownCause(this.packed === undefined ? "" : causeIn(this.packed, field))
  }

  private stored(field: TimeField): number {
    return this.packed === undefined ? 0 : timeOf(this.packed, field)
  }
}
