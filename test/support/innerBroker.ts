// Runs a broker whose internals a test may read and break: for tests of defects, counters and the supervision tree.
// Tests of what clients see use broker.ts.
import { Effect, Exit, Logger, References, Scope } from "effect"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
// oxlint-disable-next-line import/no-unassigned-import
import "../../packaging/npm/node20.js"
import { Broker } from "../../src/app/Broker.ts"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import type { LoadedSettings } from "../../src/config/loadSettings.ts"
import { defaultListener, type Settings } from "../../src/config/Settings.ts"
import type { Connection } from "../../src/broker/connection/Connection.ts"
import { missingSqlite } from "../../src/base/platform/sqlite.ts"
import type { Session } from "../../src/broker/session/Session.ts"
import type { OpenEngine } from "../../src/store/Engine.ts"
import { type ConnectOptions, TestClient, type Version } from "./TestClient.ts"
import { wireSettings } from "./Wire.ts"

export interface InnerBroker {
  readonly broker: Broker
  /** The log. Each line has the message, then its fields as JSON. */
  readonly lines: ReadonlyArray<string>
  readonly connect: (version: Version, options?: ConnectOptions) => Promise<TestClient>
  readonly open: (version?: Version) => Promise<TestClient>
  readonly session: (clientId: string) => Session
  readonly connection: (clientId: string) => Connection
  /** Stops the broker but keeps its data directory. */
  readonly end: () => Promise<void>
  readonly stop: () => Promise<void>
}

export const startInnerBroker = async (
  change: (settings: Settings) => Settings | LoadedSettings = (same) => same,
  openEngine?: OpenEngine
): Promise<InnerBroker> => {
  const dataDir = mkdtempSync(join(tmpdir(), "emqttd-test-"))
  const scope = Scope.makeUnsafe()
  const settings = change({
    ...defaultSettings,
    http: { ...defaultSettings.http, enabled: false },
    log: { ...defaultSettings.log, level: "trace" }, // `lines` gets all levels
    node: { ...defaultSettings.node, dataDir },
    // `make test-node` may run on Node.js 20.
    store: { ...defaultSettings.store, ...missingSqlite() === undefined ? {} : { engine: "memory" } },
    listeners: [{ ...defaultListener, ...wireSettings(), address: "127.0.0.1", port: 0 }]
  })
  const lines: Array<string> = []
  const keeping = Logger.make<unknown, void>(({ fiber, message }) => {
    lines.push(`${[message].flat().join(" ")} ${JSON.stringify(fiber.getRef(References.CurrentLogAnnotations))}`)
  })
  const broker = await Effect.runPromise(
    Broker.start(settings, openEngine).pipe(
      Effect.provideService(Scope.Scope, scope),
      Effect.provide(Logger.layer([keeping]))
    )
  )
  const clients: Array<TestClient> = []
  const port = broker.addresses[0]?.port ?? 0
  let serial = 0
  const open = async (version: Version = 4) => {
    const client = await TestClient.open(port, version)
    clients.push(client)
    return client
  }
  const found = <A>(what: A | undefined, name: string): A => {
    if (what === undefined) throw new Error(`no ${name}`)
    return what
  }
  const end = async () => {
    for (const client of clients) client.drop()
    await Effect.runPromise(Scope.close(scope, Exit.void))
  }
  return {
    broker,
    lines,
    open,
    connect: async (version, options = {}) => (await open(version)).connect({ clientId: `c${++serial}`, ...options }),
    session: (clientId) => found(broker.sessions.get(clientId), `session ${clientId}`),
    connection: (clientId) =>
      found(
        broker.listeners.open.flatMap((listener) => [...listener.connections]).find((one) => one.clientId === clientId),
        `connection ${clientId}`
      ),
    end,
    stop: async () => {
      await end()
      rmSync(dataDir, { recursive: true, force: true })
    }
  }
}

/**
 * For tests in which nothing has to outlive a connection. Without a store, a broker starts in a third of the time.
 */
export const startInnerBrokerWithoutStore = (
  change: (settings: Settings) => Settings = (same) => same
): Promise<InnerBroker> =>
  startInnerBroker((settings) => change({ ...settings, store: { ...settings.store, durability: "memory" } }))
