// Writes PUBLISH and PUBREL packets for one client into the outlet of its connection. Plain code, owned by one
// Outgoing. No packet exceeds the client's Maximum Packet Size. A larger message counts as sent and is
// dropped [MQTT5-3.1.2-25].
import { writeAcknowledgement } from "../../../mqtt/acknowledgement.ts"
import { hasControl } from "../../../mqtt/controlCharacters.ts"
import { publishSize, writePublish } from "../../../mqtt/encodePublish.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { PacketType } from "../../../mqtt/Packet.ts"
import type { PublishHop } from "../../../mqtt/publishLayout.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import type { Route } from "../../router/Route.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { SessionServices } from "../SessionServices.ts"
import { countSent, type DropLog } from "./DropLog.ts"
import type { InflightEntry } from "./InflightWindow.ts"

// All sessions share one record, because the packet path must not allocate. Each call fills it before it uses it.
const hop: PublishHop = {
  version: 4,
  qos: 0,
  dup: false,
  retain: false,
  packetIdentifier: 0,
  subscriptionIdentifiers: undefined,
  remainingExpiry: 0,
  topicAlias: 0,
  omitTopic: false
}

/**
 * True if a strict client would disconnect at this message, which the broker has stored before it refused control
 * characters. A client whose filter has one is not strict.
 */
export const wouldCutOff = (connection: ClientConnection, message: Message, route: Route): boolean =>
  (message.topicName.hasControl || (connection.version === 5 && message.hasControlProperty)) &&
  connection.services.settings.connection.refusesControl && connection.takeMessage === undefined &&
  !hasControl(route.topicFilter)

export class PacketWriter {
  private readonly services: Pick<SessionServices, "counters" | "ledger" | "observers" | "scheduler">
  readonly drops: DropLog

  constructor(services: Pick<SessionServices, "counters" | "ledger" | "observers" | "scheduler">, drops: DropLog) {
    this.services = services
    this.drops = drops
  }

  writeQos0(connection: ClientConnection, message: Message, route: Route, retain: boolean): void {
    if (
      !retain && message.expiresAt === 0 && connection.aliases === undefined &&
      route.subscriptionIdentifiers === undefined && connection.translation === undefined &&
      connection.takeMessage === undefined
    ) {
      // [MQTT-4.3.1-1] [MQTT5-4.3.1-1] QoS 0, DUP 0
      const frame = message.frame(connection.version)
      if (frame.end - frame.start <= connection.maximumPacketSize) {
        connection.outlet.append(frame.buffer, frame.start, frame.end)
        const { observers } = this.services
        countSent(connection.outlet, message, 0)
        observers.delivered?.(connection.sessionId, message)
        return this.drops.track(message, route, "sent")
      }
    }
    hop.qos = 0
    hop.dup = false
    hop.retain = retain
    hop.packetIdentifier = 0
    if (this.write(connection, message, route, null)) this.drops.track(message, route, "sent")
  }

  /**
   * Writes the PUBLISH of an exchange with QoS 1 or 2. Returns false if the client does not take it, because the packet
   * is too large or its translation drops it.
   */
  writePublish(connection: ClientConnection, entry: InflightEntry, dup: boolean): boolean {
    const { message, route } = entry
    if (message === null || route === null) return true
    // A tolerant client has acknowledged the first attempt. A strict one would get the message after each reconnect.
    if (dup && wouldCutOff(connection, message, route)) {
      this.drops.withControl(message, route)
      this.drops.giveUp(message, entry.record, "not_sendable", true)
      return false
    }
    hop.qos = entry.qos
    hop.dup = dup
    hop.retain = entry.retain
    hop.packetIdentifier = entry.packetIdentifier
    return this.write(connection, message, route, entry.record)
  }

  private write(connection: ClientConnection, whole: Message, route: Route, record: DurableDelivery | null): boolean {
    if (connection.takeMessage !== undefined) {
      connection.takeMessage(whole, hop.packetIdentifier)
      return true
    }
    const { aliases, outlet, translation, version } = connection
    const { observers, scheduler } = this.services
    const message = translation === undefined ? whole : translation.toClient(whole)
    if (message === undefined) {
      this.drops.track(whole, route, "filtered")
      if (translation?.refusal !== undefined) this.drops.giveUp(whole, record, translation.refusal, hop.dup)
      return false
    }
    if (translation?.sendsRetain === false) hop.retain = false
    hop.version = version
    const identifiers = hop.subscriptionIdentifiers = route.subscriptionIdentifiers
    // The packet is largest with both alias and topic. The alias is chosen later, so a dropped message does not use one
    // up.
    hop.topicAlias = aliases === undefined ? 0 : 1
    hop.omitTopic = false
    const size = publishSize(message, hop)
    if (size > connection.maximumPacketSize) {
      this.drops.tooLarge(message, hop.qos, size)
      this.drops.track(whole, route, "too_large")
      this.drops.giveUp(whole, record, "too_large", hop.dup)
      return false
    }
    if (aliases !== undefined) {
      // [MQTT5-3.3.2-11]
      const alias = aliases.aliasFor(message.topic)
      hop.topicAlias = alias < 0 ? -alias : alias
      hop.omitTopic = alias > 0
    }
    const { output } = outlet.arena
    output.reserve(size)
    const start = output.position
    writePublish(output, message, hop, scheduler.now)
    const end = output.position
    outlet.append(output.buffer, start, end)
    countSent(outlet, message, hop.qos)
    if (identifiers !== undefined && identifiers.length > 1 && version === 5) this.drops.severalIdentifiers(message)
    // Each client of a tenant has a translation.
    const tenant = translation === undefined ? undefined : connection.subject.tenant
    if (tenant !== undefined && !hop.dup) this.services.ledger.traffic.sent(tenant, message.payloadLength, end - start)
    if (observers.delivered !== null && !hop.dup) observers.delivered(connection.sessionId, whole)
    return true
  }

  /** PUBREL is the second half of a QoS 2 exchange. */
  writePubrel({ outlet, version }: ClientConnection, packetIdentifier: number, reasonCode: number): void {
    outlet.counters.packetSent(PacketType.Pubrel)
    const { output } = outlet.arena
    output.reserve(8)
    const start = output.position
    writeAcknowledgement(output, PacketType.Pubrel, packetIdentifier, reasonCode, version)
    outlet.append(output.buffer, start, output.position)
  }
}
