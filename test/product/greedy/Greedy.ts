// The connections of one greedy owner. It has an address of its own, and takes a refusal as a reason to try again.
import { once } from "node:events"
import * as net from "node:net"
import { type ConnectOptions, TestClient } from "../../support/TestClient.ts"

export interface Scale {
  readonly connections: number
  /** Ten times the broker's limits. */
  readonly bytes: number
  readonly count: number
  readonly payload: Buffer
}

export const durable: ConnectOptions = { clean: false, properties: { sessionExpiryInterval: 3_600 } }

export class Greedy {
  readonly scale: Scale
  /** How often it got 0x97. */
  refusals = 0
  private readonly port: number
  private readonly sockets = new Map<TestClient, net.Socket>()
  private serial = 0

  constructor(port: number, scale: Scale) {
    this.port = port
    this.scale = scale
  }

  async connect(options: ConnectOptions = {}): Promise<TestClient> {
    const socket = net.connect({ host: "127.0.0.1", port: this.port, localAddress: "127.0.0.2", noDelay: true })
    await once(socket, "connect")
    const client = await TestClient.over(
      ({ closed, data }) => socket.on("data", data).on("error", closed).on("close", closed),
      5
    )
    this.sockets.set(client, socket)
    // Neither name is verified, so neither makes it another owner.
    const name = `greedy-${this.serial++}`
    client.sendConnect({ clientId: name, username: name, ...options })
    this.note((await client.receive("connack")).reasonCode)
    return client
  }

  /** Runs `work` with each of its connections. */
  async each(work: (client: TestClient, index: number) => Promise<unknown>, options?: ConnectOptions): Promise<void> {
    for (let index = 0; index < this.scale.connections; index++) await work(await this.connect(options), index)
  }

  stopReading(client: TestClient): void {
    this.sockets.get(client)?.pause()
  }

  /** Asks for this connection's part of `count` subscriptions. */
  async subscribe(client: TestClient, count: number, filterOf: (number: number) => string): Promise<void> {
    for (let left = Math.ceil(count / this.scale.connections); left > 0; left -= 1_000) {
      const subscriptions = Array.from(
        { length: Math.min(left, 1_000) },
        () => ({ topic: filterOf(this.serial++), qos: 1 as const })
      )
      client.send({ cmd: "subscribe", messageId: 1, subscriptions })
      for (const code of (await client.receive("suback")).granted) this.note(code)
    }
  }

  /** `topicOf` gets the index of a connection, and a number that differs each time. */
  publish(
    topicOf: (index: number, number: number) => string,
    { payload = this.scale.payload, count = this.scale.bytes / payload.length, retain = false } = {}
  ): Promise<void> {
    return this.each(async (client, index) => {
      for (let left = Math.ceil(count / this.scale.connections); left > 0; left -= 16) {
        const identifiers = Array.from({ length: Math.min(left, 16) }, () => client.nextPacketIdentifier())
        for (const messageId of identifiers) {
          client.send({
            cmd: "publish",
            topic: topicOf(index, this.serial++),
            payload,
            qos: 1,
            messageId,
            dup: false,
            retain
          })
        }
        for (const messageId of identifiers) this.note((await client.receive("puback", { messageId })).reasonCode)
      }
    })
  }

  leave(): void {
    for (const socket of this.sockets.values()) socket.destroy()
  }

  private note(reasonCode: unknown): void {
    if (reasonCode === 0x97) this.refusals++
    else if (Number(reasonCode) >= 0x80) throw new Error(`the greedy client got the reason code ${Number(reasonCode)}`)
  }
}
