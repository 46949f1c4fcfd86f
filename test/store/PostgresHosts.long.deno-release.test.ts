// The connections of the store, of logins and of sinks: several hosts, poolers and restricted roles.
import { Effect, type Scope } from "effect"
import { describe, expect, it, onTestFinished } from "vitest"
import { openPostgres as openBackend, type PostgresUse } from "../../src/access/backends/openPostgres.ts"
import { noChanges } from "../../src/store/Engine.ts"
import { parseAddress, PgConnector } from "../../src/store/postgres/PgConnector.ts"
import { openPostgres } from "../../src/store/postgres/PostgresEngine.ts"
import { eventually } from "../support/eventually.ts"
import { missingPgBouncer, PgBouncer } from "../support/PgBouncer.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../support/PostgresServer.ts"
import { Relay } from "../support/Relay.ts"
import { sinkDefaults } from "../support/sinkDefaults.ts"

const run = <A, E>(effect: Effect.Effect<A, E, Scope.Scope>): Promise<A> => Effect.runPromise(Effect.scoped(effect))

const relayTo = async ({ socket }: PostgresDatabase): Promise<Relay> => {
  const relay = await Relay.start(socket)
  onTestFinished(() => relay.close())
  return relay
}

const stoppedLater = (server: PostgresServer): PostgresServer => {
  onTestFinished(() => server.stop())
  return server
}

/** With `connect_timeout=0`, a broker that waits for a silent host waits for ever. */
const urlOf = (relays: ReadonlyArray<Relay>, query = ""): string =>
  `postgres://emqttd@${relays.map(({ host }) => host).join()}/postgres?sslmode=disable&connect_timeout=0${query}`

const backend = (url: string, use?: PostgresUse) =>
  openBackend("sinks.s", { ...sinkDefaults, url, password: "", timeoutMillis: 60_000 }, use)

const readOnly = "SELECT current_setting('transaction_read_only') AS value"

const askAsStore = (url: string) =>
  run(Effect.gen(function* () {
    const connector = new PgConnector(yield* parseAddress(url, ""), () => Effect.void)
    yield* Effect.addFinalizer(() => connector.drop())
    return (yield* connector.use((connection) => connection.query(readOnly))).rows[0]?.["value"]
  }))

const askAsBackend = (url: string, use?: PostgresUse) =>
  run(Effect.flatMap(backend(url, use), (one) => Effect.map(one.query(readOnly, [], 1), ([row]) => row?.["value"])))

describe.skipIf(missingPostgres !== undefined)("a URL with several hosts", () => {
  it("leads past a read-only primary, unless a login may use any server", async () => {
    const fenced = stoppedLater(PostgresServer.start())
    fenced.query("ALTER DATABASE postgres SET default_transaction_read_only = on")
    const [first, second] = [await relayTo(fenced), await relayTo(PostgresDatabase.create())]
    expect(await askAsStore(urlOf([first, second]))).toBe("off")
    expect(await askAsBackend(urlOf([first, second]), { writes: true })).toBe("off")
    expect(await askAsBackend(urlOf([first, second], "&target_session_attrs=read-write"))).toBe("off")
    second.refuse()
    expect(await askAsBackend(urlOf([first, second], "&target_session_attrs=primary"))).toBe("on")
    expect(await askAsBackend(urlOf([first, second]))).toBe("on")
    await expect(askAsStore(urlOf([first, second]))).rejects.toThrow(
      /Failed to connect.*; the server is read-only|closed.*; the server is read-only/
    )
    // The only server still serves the reads of the store.
    expect(await askAsStore(urlOf([first]))).toBe("on")
  })

  it("does not wait for a silent host, and later connections begin with the one that has worked", async () => {
    const database = PostgresDatabase.create()
    const [silent, working] = [await relayTo(database), await relayTo(database)]
    silent.stall()
    await askAsStore(urlOf([silent, working]))
    silent.restore()
    // Whichever host is asked first gets a connection, even if a slow machine then asks the other one too.
    const before = working.connections
    await askAsStore(urlOf([silent, working], "&schema=another"))
    await askAsBackend(urlOf([silent, working]), { writes: true })
    expect(working.connections - before).toBe(2)
  })

  it("finds a standby that is promoted while the primary is silent", async () => {
    const primary = stoppedLater(PostgresServer.start())
    const standby = stoppedLater(primary.startStandby())
    const [frozen, other] = [await relayTo(primary), await relayTo(standby)]
    frozen.stall()
    const asked = askAsStore(urlOf([frozen, other]))
    await eventually("the standby is asked again", () => other.connections >= 2)
    standby.query("SELECT pg_promote()")
    expect(await asked).toBe("off")
  })

  it("gives up its other connections to a silent primary when one has found the new one", async () => {
    const database = PostgresDatabase.create()
    const [frozen, other] = [await relayTo(database), await relayTo(database)]
    const url = urlOf([frozen, other])
    await run(Effect.gen(function* () {
      const address = yield* parseAddress(url, "")
      const [idle, busy] = [0, 1].map(() => new PgConnector(address, () => Effect.void))
      const ask = (connector) => connector.use((connection) => connection.query(readOnly), "1 hour")
      yield* Effect.addFinalizer(() => Effect.andThen(idle.drop(), busy.drop()))
      other.refuse()
      yield* Effect.forEach([idle, busy], ask)
      other.restore()
      frozen.stall()
      const asked = Effect.runPromise(ask(busy))
      asked.catch(() => {})
      yield* Effect.promise(() => askAsStore(url))
      yield* Effect.promise(() => expect(asked).rejects.toThrow("another host is the primary now"))
      expect((yield* ask(idle)).rows).toEqual([{ value: "off" }])
    }))
  })
})

describe.skipIf(missingPostgres !== undefined)("a role that may not call pg_terminate_backend", () => {
  const restricted = () => {
    const database = PostgresDatabase.create()
    const name = new URL(database.url("s")).pathname.slice(1)
    database.query(
      `CREATE USER "${name}"; GRANT CREATE ON DATABASE "${name}" TO "${name}"; ` +
        "REVOKE EXECUTE ON FUNCTION pg_terminate_backend FROM PUBLIC"
    )
    return { database, name, as: (url: string) => url.replace("//emqttd@", `//${name}@`) }
  }

  it("stores again after its connections were closed, and after they were cut unnoticed by the server", async () => {
    const { as, database } = restricted()
    const relay = await relayTo(database)
    await run(Effect.gen(function* () {
      const engine = yield* openPostgres({ url: as(database.urlAt(relay.host, "s")), durability: "fsync" })
      const commit = Effect.retry(engine.commit(noChanges, 1), { while: ({ kind }) => kind === "unreachable" })
      relay.disconnect()
      yield* commit
      relay.cut()
      yield* commit
    }))
  })
})

describe.skipIf(missingPostgres ?? missingPgBouncer)("behind PgBouncer", () => {
  const pooled = async (mode: "transaction" | "statement") => {
    const pooler = await PgBouncer.start(PostgresDatabase.create().url("s"), 1, mode)
    onTestFinished(() => pooler.stop())
    return { store: pooler.url("s"), other: pooler.url("s").replace("&schema=s", "") }
  }
  const preparedAt = (url: string) =>
    run(Effect.gen(function* () {
      const connection = yield* backend(url)
      yield* connection.query("SELECT $1::text", ["x"], 1)
      return (yield* connection.query("SELECT name FROM pg_prepared_statements", [], Infinity, false)).length
    }))

  it("logins and sinks leave no prepared statement on the server, but use them without a pooler", async () => {
    expect(await preparedAt((await pooled("transaction")).other)).toBe(0)
    expect(await preparedAt(PostgresDatabase.create().url("s").replace("&schema=s", ""))).toBe(1)
  })

  it("the statement mode serves logins, and the store says what to change", async () => {
    const { other, store } = await pooled("statement")
    expect(await askAsBackend(other)).toBe("off")
    await expect(run(openPostgres({ url: store, durability: "fsync" })))
      .rejects.toThrow(/statement pooling mode.*pool_mode = transaction/)
    await expect(run(Effect.flatMap(backend(other), (connection) => connection.query("BEGIN", [], 0))))
      .rejects.toThrow(/statement pooling mode/)
  })
})
