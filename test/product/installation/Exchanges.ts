// The packets that a client of MQTT.js has sent and received for each message. They tell whether a lost or doubled
// message is the fault of the broker or of the library.
import type { MqttClient, Packet } from "mqtt"
import { getOrInsert } from "../../../src/base/std/collections.ts"

const indexOf = (payload: string | Buffer): number => Number(payload.slice(0, 60).toString().split(":")[1])

export class Exchanges {
  private readonly packets = new Map<number, Array<string>>()
  /** The message of each packet identifier, with a minus for those of the broker. */
  private readonly messages = new Map<number, number>()

  constructor(client: MqttClient) {
    client.on("packetsend", (packet) => this.note("sends", packet))
    client.on("packetreceive", (packet) => this.note("gets", packet))
  }

  of(payload: string): ReadonlyArray<string> {
    return this.packets.get(indexOf(payload)) ?? []
  }

  private note(verb: "gets" | "sends", { cmd, dup, messageId, payload, reasonCode }: Packet): void {
    if (!cmd.startsWith("pub")) return
    const key = (cmd === "publish" || cmd === "pubrel") === (verb === "sends") ? messageId : -messageId
    if (cmd === "publish") this.messages.set(key, indexOf(payload))
    const text = `${new Date().toISOString().slice(11)} ${verb} ${cmd} ${messageId} ${dup ? "DUP" : reasonCode || ""}`
    getOrInsert(this.packets, this.messages.get(key), () => []).push(text)
  }
}
