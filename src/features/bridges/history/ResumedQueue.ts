// Moves the messages of one session of a kept queue into the session of the bridge that has resumed it. It keeps that
// queue short, so that no limit drops a message. A message is stored there before it is deleted here.
import { type ConsumerParts, nowhere, SessionClient } from "../../../broker/consumer/SessionClient.ts"
import { BridgeSession } from "../../../broker/session/bridges/BridgeSession.ts"
import { retired } from "../../../broker/session/KeptQueues.ts"
import { queuedBytesOf } from "../../../broker/consumer/WaitingMessages.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { PacketType } from "../../../mqtt/Packet.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import type { ConnectionParts } from "../BridgeConnection.ts"

/** No message is moved while the bridge has this many, or half of one of its limits. */
const maxWaiting = 10_000

let serial = 0

export class ResumedQueue extends SessionClient {
  readonly remoteAddress = "the bridge that has resumed it"
  /** With QoS 1, one acknowledgement ends each delivery. */
  override translation = {
    maximumQoS: 1 as const,
    sendsRetain: true,
    toClient: (message: Message) => message,
    toBroker: () => undefined
  }
  outcome: "moved" | "interrupted" | undefined
  private readonly bridge: ConnectionParts
  private readonly arrived: Array<{ readonly message: Message; readonly packetIdentifier: number }> = []

  constructor(clientId: string, bridge: ConnectionParts) {
    const { sessions, supervisor, zone } = bridge
    const parts: ConsumerParts = { ...retired(), zone, sessions, clientId }
    super(`resuming ${clientId}`, zone.outlet(nowhere), parts)
    this.bridge = bridge
    this.receiveMaximum = 256
    this.openSession()
    supervisor.startChild({ id: `${this.name} ${++serial}`, kind: "worker", restart: "temporary", start: this })
  }

  takeMessage(message: Message, packetIdentifier: number): void {
    if (this.arrived.push({ message, packetIdentifier }) === 1) this.wake()
  }

  protected receive(): void {
    this.takeEvents()
    const { arrived, bridge: { clientId, mappings, sessions, settings }, present } = this
    const target = sessions.get(clientId)
    if (!this.accepting || present === undefined || !(target instanceof BridgeSession)) return
    let room = Math.min(maxWaiting, settings.queueMessages / 2) - target.pending - target.inbox.messageCount
    let bytes = settings.queueBytes / 2 - queuedBytesOf(target)
    for (let next = arrived[0]; next !== undefined && room-- > 0 && bytes > 0; next = arrived[0]) {
      const { message, packetIdentifier } = next
      arrived.shift()
      bytes -= message.payloadLength
      target.takeKept(message, packetIdentifier === 0 ? 0 : mappings.queuedToRemote(message)?.entry.qos || 1)
      if (packetIdentifier !== 0) present.acknowledge(packetIdentifier | PacketType.Puback << 24)
    }
    // The former remote broker has these messages. Only its PUBCOMP was missing.
    for (const { message, packetIdentifier } of present.details.outgoing?.inflight.unordered() ?? []) {
      if (message === null) present.acknowledge(packetIdentifier | PacketType.Pubcomp << 24)
    }
    if (arrived.length + present.pending + present.inbox.messageCount > 0) return
    this.outcome = "moved"
    present.command({ _tag: "End", reasonCode: ReasonCode.Success, reason: "its messages were resumed" })
    this.lost()
  }

  protected ready(): void {
    this.accepting = true
    this.session?.wake()
  }

  protected lost(): void {
    this.detach()
    this.stop()
  }

  protected override closed(): void {
    this.outcome ??= "interrupted"
    super.closed()
  }
}
