// Starts brokers and clients for one test of the library, and ends them with it.
import { assert } from "@effect/vitest"
import mqtt, { type IClientOptions, type MqttClient } from "mqtt"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { type Broker, type BrokerError, type BrokerOptions, createBroker } from "../../src/library/index.ts"

/** Collects values, and lets a test wait for them. */
export class Seen<A> {
  readonly all: Array<A> = []
  private wake = () => {}

  readonly add = (value: A): void => {
    this.all.push(value)
    this.wake()
  }

  /** Waits for this many values in all, and returns all that have come. */
  async first(count: number): Promise<ReadonlyArray<A>> {
    while (this.all.length < count) await new Promise<void>((resolve) => this.wake = resolve)
    return this.all
  }
}

export const start = async (options: BrokerOptions = {}): Promise<Broker & { readonly errors: Seen<BrokerError> }> => {
  const errors = new Seen<BrokerError>()
  const broker = await createBroker({ onError: errors.add, ...options })
  onTestFinished(broker.close)
  return { ...broker, errors }
}

/** `received` has "topic payload" for each message. */
export const connect = async (url: string, options: IClientOptions = {}) => {
  const client: MqttClient = await mqtt.connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0, ...options }, false)
  onTestFinished(() => void client.end(true))
  const received = new Seen<string>()
  client.on("message", (topic, payload) => received.add(`${topic} ${payload}`))
  return Object.assign(client, { received })
}

export const failureOf = async (promise: Promise<unknown>): Promise<BrokerError> =>
  await promise.then(() => assert.fail("it has not failed"), (error) => error)

/** Returns the reason code with which the broker has refused a packet of MQTT.js. */
export const refusalOf = async (promise: Promise<unknown>): Promise<unknown> => {
  const error: { code?: unknown; packet?: { granted?: Array<number> } } = await failureOf(promise)
  return error.packet?.granted?.[0] ?? error.code
}

export const temporaryFolder = (): string => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-library-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}
