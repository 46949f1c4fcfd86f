// The sending half of a session with a client at the other end of its outlet. The socket is a fake that keeps the
// bytes; all other parts are real.
import { type Packet, parser } from "mqtt-packet"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { Ledger } from "../../../src/metrics/ledger/Ledger.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { Observers } from "../../../src/metrics/Observers.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { Output } from "../../../src/mqtt/Output.ts"
import { noMaximumPacketSize, PacketType, type QoS } from "../../../src/mqtt/Packet.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { Route } from "../../../src/broker/router/Route.ts"
import { Outgoing } from "../../../src/broker/session/outgoing/Outgoing.ts"
import { Arena, Outlet } from "../../../src/broker/session/outgoing/Outlet.ts"
import { QueuedMemory } from "../../../src/broker/session/outgoing/QueuedMemory.ts"
import { Journal } from "../../../src/store/Journal.ts"
import { subscription } from "../router/recorder.ts"

export interface ClientOptions {
  readonly version?: 4 | 5
  readonly receiveMaximum?: number
  readonly maximumPacketSize?: number
  /** 0 is the default of the setting. */
  readonly writeHighWatermark?: number
  readonly queue?: Partial<Settings["queue"]>
  readonly session?: Partial<Settings["session"]>
}

/** A client that reads everything that a session sends, and acknowledges only what the test says. */
export const receivingClient = (options: ClientOptions = {}) => {
  const { version = 5, receiveMaximum = 65_535, maximumPacketSize = noMaximumPacketSize } = options
  let time = 0
  const scheduler = new Scheduler({ clock: () => time })
  const counters = new Counters()
  const memory = new QueuedMemory(Infinity)
  const services = {
    counters,
    observers: new Observers(),
    memory,
    budget: { limitBytes: Infinity, usedBytes: 0 },
    ledger: new Ledger(),
    scheduler,
    journal: new Journal({ scheduler, counters, enabled: false }),
    log: new EventLog(() => {}, () => 0),
    topics: new TopicTable({ slots: 64 }),
    settings: {
      ...defaultSettings,
      queue: { ...defaultSettings.queue, ...options.queue },
      session: { ...defaultSettings.session, ...options.session }
    }
  }
  const subscriber = { clientId: "c", owner: "user c" as const, connected: true, deliver: () => {}, wake: () => {} }
  const outgoing = new Outgoing(services as never, subscriber)
  const arena = new Arena(new Output(4_096), services.observers)
  let outlet: Outlet | undefined
  let packets: Array<Packet> = []

  const disconnect = () => {
    outlet?.close()
    outlet = undefined
    outgoing.detach()
  }
  const connect = () => {
    if (outlet !== undefined) disconnect()
    const reader = parser({ protocolVersion: version })
    reader.on("packet", (packet) => packets.push(packet))
    const write = (buffer: Buffer, start: number, end: number) => {
      reader.parse(Buffer.from(buffer.subarray(start, end)))
      return true
    }
    outlet = new Outlet({ write, bufferedBytes: 0 }, scheduler, arena, counters, options.writeHighWatermark ?? 0)
    const connection = {
      sessionId: subscriber.clientId,
      version,
      outlet,
      receiveMaximum,
      maximumPacketSize,
      aliases: undefined,
      mountpoint: "",
      accepting: true
    }
    outgoing.attach(connection as never)
  }
  connect()

  return {
    counters,
    observers: new Observers(),
    memory,
    outgoing,
    connect,
    disconnect,
    setTime: (now: number) => {
      time = now
      scheduler.refresh()
    },
    /** The socket is full, or has room again. */
    setCongested: (congested: boolean) => {
      if (outlet !== undefined) outlet.congested = congested
    },
    /** The payload is a text, so that the test finds the message again. */
    deliver: (
      payload: string,
      qos: QoS,
      { expirySeconds, now = 0, topic = "t" }: { expirySeconds?: number; now?: number; topic?: string } = {}
    ) => {
      const message = Message.make({
        topic,
        payload: Buffer.from(payload),
        qos,
        retain: false,
        publisher: "p",
        properties: expirySeconds === undefined ? null : { messageExpiryInterval: expirySeconds },
        now
      })
      outgoing.deliver(message, Route.of(subscriber, subscription("t", { qos: 2 }), undefined), null)
    },
    acknowledge: (type: "puback" | "pubrec" | "pubcomp", packetIdentifier: number, reasonCode = 0) => {
      const types = { puback: PacketType.Puback, pubrec: PacketType.Pubrec, pubcomp: PacketType.Pubcomp }
      outgoing.acknowledge(types[type], packetIdentifier, reasonCode)
    },
    /** One turn of the session. Returns the packets that the client has got since the last turn. */
    turn: (): ReadonlyArray<Packet> => {
      while (outgoing.pump());
      outlet?.flush()
      const got = packets
      packets = []
      return got
    }
  }
}

/** "payload qos identifier", with "dup" where it is set; other packets as "command identifier". */
export const described = (packets: ReadonlyArray<Packet>): ReadonlyArray<string> =>
  packets.map((packet) =>
    packet.cmd === "publish"
      ? `${packet.payload} qos${packet.qos}${packet.qos === 0 ? "" : ` #${packet.messageId}`}${
        packet.dup ? " dup" : ""
      }`
      : `${packet.cmd} #${packet.messageId}`
  )
