// Runs one real broker for a test file, in this process and on a free port. With EMQTTD_TEST_PORT, the tests use the
// broker that already runs on that port, which may be another product. Client ids and topics are unique, so tests do
// not disturb each other.

import { Effect, Exit, Scope } from "effect"
import { randomBytes } from "node:crypto"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll } from "vitest"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { defaultListener, type Settings } from "../../src/config/Settings.ts"
import { startPackagedBroker, usesPackage } from "./packagedBroker.ts"
import { stopAllClocks, stopClock } from "./stopClock.ts"
import { type ConnectOptions, TestClient, type Version } from "./TestClient.ts"
import { wireSettings } from "./Wire.ts"

/** Sections of the settings that differ from the defaults. */
export type Overrides = { readonly [K in keyof Settings]?: Partial<Settings[K]> }

const externalPort = process.env["EMQTTD_TEST_PORT"]

/** True if the tests run against an external broker. Tests that need our settings are then skipped. */
export const isExternal = externalPort !== undefined

/** Keeps names unique even if two test files use one broker at the same time. */
const file = randomBytes(4).toString("hex")
let counter = 0

export class TestBroker {
  readonly #clients: Array<TestClient> = []
  #scope: Scope.Closeable | undefined
  #dataDir: string | undefined
  #shutdown: Effect.Effect<void> = Effect.void
  port = 0
  /** Returns a function that lets the time continue. The clock of an external broker keeps running. */
  stopClock = () => () => {}

  async start(overrides: Overrides): Promise<void> {
    if (externalPort !== undefined) {
      this.port = Number(externalPort)
      return
    }
    this.#dataDir = mkdtempSync(join(tmpdir(), "emqttd-test-"))
    this.#scope = Scope.makeUnsafe()
    const settings = settingsWith(overrides, this.#dataDir)
    if (usesPackage) {
      const packaged = await startPackagedBroker(settings, ["listeners", ...Object.keys(overrides)])
      this.port = packaged.port
      this.#shutdown = Effect.promise(() => packaged.close())
      this.stopClock = stopAllClocks
      return Effect.runPromise(Scope.addFinalizer(this.#scope, this.#shutdown))
    }
    const { Broker } = await import("../../src/app/Broker.ts")
    const broker = await Effect.runPromise(
      Broker.start(settings).pipe(Effect.provideService(Scope.Scope, this.#scope))
    )
    this.port = broker.addresses[0]?.port ?? 0
    this.#shutdown = broker.shutdown
    this.stopClock = () => stopClock(broker)
  }

  /** Stops like SIGTERM: the broker tells its clients, then closes their connections. */
  shutdown(): Promise<void> {
    return Effect.runPromise(this.#shutdown)
  }

  async stop(): Promise<void> {
    for (const client of this.#clients) client.drop()
    if (this.#scope !== undefined) await Effect.runPromise(Scope.close(this.#scope, Exit.void))
    if (this.#dataDir !== undefined) rmSync(this.#dataDir, { recursive: true, force: true })
  }

  /** A TCP connection without a CONNECT. */
  async open(version: Version): Promise<TestClient> {
    const client = await TestClient.open(this.port, version)
    this.#clients.push(client)
    return client
  }

  /** A connected client with a client id of its own. */
  async connect(version: Version, options: ConnectOptions = {}): Promise<TestClient> {
    const client = await this.open(version)
    return client.connect({ clientId: this.id(), ...options })
  }

  /** Waits for this number of seconds on the broker's clock. It uses a delayed will and does not sleep. */
  async passed(seconds: number): Promise<void> {
    const topic = this.topic("/clock")
    const watcher = await this.connect(5)
    await watcher.subscribe(topic)
    const clock = await this.connect(5, {
      properties: { sessionExpiryInterval: seconds + 60 },
      will: { topic, payload: "now", qos: 0, retain: false, properties: { willDelayInterval: seconds } }
    })
    clock.drop()
    await watcher.receive("publish", { topic })
    await watcher.disconnect()
  }

  /** Returns a unique client id. It has at most 23 characters, all of which every server must allow. */
  id(): string {
    return `c${file}x${(++counter).toString(36)}`
  }

  /** A topic that no other test has. */
  topic(suffix = ""): string {
    return `t/${this.id()}${suffix}`
  }
}

const settingsWith = (overrides: Overrides, dataDir: string): Settings => {
  const settings: Settings = {
    ...defaultSettings,
    http: { ...defaultSettings.http, enabled: false },
    log: { ...defaultSettings.log, level: "error" },
    node: { ...defaultSettings.node, dataDir },
    listeners: [{ ...defaultListener, ...wireSettings(), address: "127.0.0.1", port: 0 }]
  }
  const tables = Object.fromEntries(
    Object.entries(settings).map(([section, values]) => {
      const changed: unknown = Reflect.get(overrides, section)
      return [section, Array.isArray(values) ? changed ?? values : { ...values, ...Object(changed) }]
    })
  )
  return { ...settings, ...tables }
}

/** Starts a broker before the tests of a file, and stops it after them. */
export const useBroker = (overrides: Overrides = {}): TestBroker => {
  const broker = new TestBroker()
  beforeAll(() => broker.start(overrides))
  afterAll(() => broker.stop())
  return broker
}

/** For it.each: the two versions whose standards number their statements. */
export const both = [4, 5] as const
export const every = [3, 4, 5] as const
