// The server of the shared database, and the way to it. It can be down, slow or cut off, and connections can break.
// A query that fails may have taken effect, or may still do so. Database.ts has the tables.
import { Effect } from "effect"
import { type StoreFailure, storeFailure } from "../../../src/store/Engine.ts"
import type { Network } from "./Network.ts"
import type { Process } from "./World.ts"

/** The server's name in the cuts of the network. */
export const databaseHost = "database"

/** The server notices after this time that the machine of a client has lost its power, in ms. */
const keepAliveMillis = 25_000

export type QueryResult<A> = Effect.Effect<A, StoreFailure>

export class DatabaseServer {
  readonly network: Network
  /** Behind a pooler, the server does not know which clients are connected. */
  readonly isPooled: boolean
  /** Added to each query of these machines, in ms. */
  readonly slowness = new Map<string, number>()
  /** The share of the queries whose connection breaks. */
  breakingShare = 0
  restarts = 0
  private outages = 0
  private readonly usualMillis: number

  constructor(network: Network) {
    this.network = network
    this.isPooled = network.world.chance(0.3)
    this.usualMillis = network.world.spread(0.1, 3)
  }

  get isDown(): boolean {
    return this.outages > 0
  }

  /** Returns the function that starts the server again. */
  stop(): () => void {
    this.restarts++
    this.outages++
    return () => void this.outages--
  }

  /** The time for half of a query of this machine, in ms. */
  delay(name: string): number {
    const { network } = this
    return network.delay() + (this.usualMillis + (this.slowness.get(name) ?? 0)) * network.world.between(0.2, 0.8)
  }
}

/** A connection of the running process. After a failure, the next query connects again. */
export class DatabaseConnection {
  private readonly server: DatabaseServer
  private readonly process: Process
  private readonly timeoutMillis: number
  private failures = 0
  /** The value of `contact` when the server last got a query. */
  private known = ""

  constructor(server: DatabaseServer, timeoutMillis: number) {
    this.server = server
    this.process = server.network.world.current
    this.timeoutMillis = timeoutMillis
  }

  /** Changes with each new connection. */
  get contact(): string {
    return `${this.server.restarts} ${this.failures}`
  }

  /** True while the server believes that this client is there. */
  get looksOpen(): boolean {
    const { process: { endedAt, hasVanished, name }, server: { network } } = this
    const isUnnoticed = hasVanished || network.isCut(name, databaseHost)
    return this.known === this.contact && network.world.now < endedAt + (isUnnoticed ? keepAliveMillis : 0)
  }

  /** `run` is one transaction on the server. */
  query<A>(run: () => QueryResult<A>): QueryResult<A> {
    const { process, server, server: { network: { world } } } = this
    return Effect.callback((resume) => {
      const { contact } = this
      const { restarts } = server
      const finish = (result: QueryResult<A>) => {
        if (timeout.run === null) return
        timeout.run = null
        resume(result)
      }
      const fail = (reason: string) => () => {
        if (timeout.run !== null) this.failures++
        finish(Effect.fail(storeFailure("unreachable", `the database ${reason}`)))
      }
      const timeout = world.after(this.timeoutMillis, fail("does not respond"), process)
      const reply = (then: () => void) => this.travel(databaseHost, process.name, () => world.after(0, then, process))
      const execute = () => {
        if (server.isDown || server.restarts !== restarts) return reply(fail("is down"))
        if (contact === this.contact) this.known = contact
        const result = Effect.runSyncExit(run())
        reply(() => server.restarts === restarts ? finish(result) : fail("has restarted")())
      }
      const send = () => this.travel(process.name, databaseHost, execute)
      if (!world.chance(server.breakingShare)) return send()
      world.after(server.delay(process.name) / 2, fail("has closed the connection"), process)
      if (world.chance(0.7)) world.after(world.chance(0.5) ? 0 : world.spread(1, 8_000), send)
    })
  }

  private travel(from: string, to: string, arrive: () => void): void {
    const { process, server, server: { network, network: { world } } } = this
    const attempt = () => network.isCut(from, to) ? world.after(world.spread(200, 2_000), attempt) : arrive()
    world.after(server.delay(process.name), attempt)
  }
}
