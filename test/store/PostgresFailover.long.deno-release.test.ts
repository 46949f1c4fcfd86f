// A real broker while its PostgreSQL restarts, fails over, loses responses, or goes back in time.
import { Effect } from "effect"
import { describe, expect, it, onTestFinished } from "vitest"
import { parseAddress, PgConnector } from "../../src/store/postgres/PgConnector.ts"
import { Relay } from "../support/Relay.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { publishBytes } from "../support/packets.ts"
import { missingPgBouncer, PgBouncer } from "../support/PgBouncer.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../support/PostgresServer.ts"

const stoppedLater = (server: PostgresServer): PostgresServer => {
  onTestFinished(() => server.stop())
  return server
}

const relayTo = async (server: PostgresDatabase): Promise<Relay> => {
  const relay = await Relay.start(server.socket)
  onTestFinished(() => relay.close())
  return relay
}

/** A broker with a sleeping subscriber of "t", and an MQTT 3 publisher, which any refusal would disconnect. */
const startBroker = async (url: string, refuseAfterMillis = 600_000) => {
  const node = await new DurableBroker((settings) => ({
    ...settings,
    store: { ...settings.store, engine: "postgres", url, refuseAfterMillis }
  })).start()
  onTestFinished(() => node.stop())
  const sleeper = await node.durable(5, "sleeper")
  await sleeper.subscribe("t", 1)
  await sleeper.disconnect()
  const publisher = await node.connect(4, { clientId: "publisher" })
  const publish = (payload: string) => publisher.publish("t", payload, { qos: 1 })
  const expectStored = async (...payloads: ReadonlyArray<string>) => {
    await node.restart()
    const awake = await node.durable(5, "sleeper")
    for (const payload of payloads) await awake.acknowledge(await awake.receive("publish", { payload }))
    await awake.expectNothing()
  }
  const failures = () => node.broker.counters.store_failures_total
  const loss = () => Effect.runPromise(Effect.flip(node.broker.engine?.whenLost ?? Effect.never))
  return { expectStored, failures, loss, node, publish, publisher }
}

const setStandbys = async (server: PostgresServer, names: string): Promise<void> => {
  server.query(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`)
  server.query("SELECT pg_reload_conf()")
  await eventually("the setting holds", () => server.query("SHOW synchronous_standby_names") === names)
}

describe.skipIf(missingPostgres !== undefined)("a broker with PostgreSQL", () => {
  it("lets publishers and durable CONNECTs wait for a restart of the server", async () => {
    const server = stoppedLater(PostgresServer.start())
    const { expectStored, failures, node, publish } = await startBroker(server.url("restart"))
    server.pause()
    const published = publish("during")
    await eventually("several attempts fail", () => failures() >= 3)
    const connected = node.durable(5, "newcomer")
    await eventually("the CONNECT waits", () => node.broker.sessions.get("newcomer") !== undefined)
    server.resume()
    await Promise.all([published, connected])
    await expectStored("during")
  })

  it("stores a commit once whose response was lost, and ends its own connection that still has the lock", async () => {
    const database = PostgresDatabase.create()
    const relay = await relayTo(database)
    const { expectStored, failures, publish, publisher } = await startBroker(database.urlAt(relay.host, "lost"))
    await publish("before")
    relay.cut("down")
    publisher.send(publishBytes(4, 0x32, "t", { messageId: 9, payload: "pending" }))
    await eventually("the broker gives the connection up", () => failures() > 0)
    await publisher.receive("puback", { messageId: 9 })
    await expectStored("before", "pending")
  })

  it.skipIf(missingPgBouncer !== undefined)(
    "counts a silent server behind a pooler as unreachable, and frees it",
    async () => {
      const server = PostgresDatabase.create()
      const pooler = await PgBouncer.start(server.url("pooled"))
      onTestFinished(() => pooler.stop())
      const connector = new PgConnector(Effect.runSync(parseAddress(pooler.url("pooled"), "")), () => Effect.void)
      const sleeping = connector.use((connection) => connection.query("SELECT pg_sleep(600)"), "300 millis")
      expect((await Effect.runPromise(Effect.flip(sleeping))).kind).toBe("unreachable")
      const sleepers =
        "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()"
      await eventually("the statement has ended", () => server.query(sleepers) === "0")
    }
  )

  it("finds the primary among several hosts, also after a failover to a synchronous standby", async () => {
    const primary = stoppedLater(PostgresServer.start())
    const standby = stoppedLater(primary.startStandby())
    await setStandbys(primary, "*")
    const hosts = [await relayTo(standby), await relayTo(primary)].map(({ host }) => host)
    const { expectStored, failures, publish } = await startBroker(`postgres://emqttd@${hosts.join()}/postgres`)
    await publish("before")
    primary.pause()
    const published = publish("during")
    await eventually("there is no primary", () => failures() >= 2)
    standby.query("SELECT pg_promote()")
    await published
    await expectStored("before", "during")
  })

  it("does not acknowledge a commit whose wait for the standby was cancelled", async () => {
    const server = stoppedLater(PostgresServer.start())
    const { expectStored, failures, publisher } = await startBroker(server.url("cancelled"))
    await setStandbys(server, "absent")
    publisher.send(publishBytes(4, 0x32, "t", { messageId: 1, payload: "replicated" }))
    const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query ~ "
    await eventually("the commit is cancelled", () => {
      server.query(`${cancel} '/UPDATE'`)
      return server.query(`${cancel} '/INSERT'`) === "t"
    })
    await eventually("the commit fails", () => failures() > 0)
    await publisher.expectNothing()
    await setStandbys(server, "")
    await publisher.receive("puback", { messageId: 1 })
    await expectStored("replicated")
  })

  it("stops when a standby without the last commits is promoted", async () => {
    const primary = stoppedLater(PostgresServer.start())
    const relay = await relayTo(primary)
    const { loss, publish, publisher } = await startBroker(primary.urlAt(relay.host, "behind"))
    const standby = stoppedLater(primary.startStandby())
    relay.target = standby.socket
    standby.query("SELECT pg_promote()")
    await publish("only on the primary")
    primary.pause()
    publisher.send(publishBytes(4, 0x32, "t", { messageId: 9, payload: "after" }))
    expect((await loss()).message).toMatch(/gone back in time/)
    await publisher.expectClosed()
  })

  it.each(["this", "an earlier"])("stops when a backup from %s run is restored under it", async (run) => {
    const server = PostgresDatabase.create()
    const { loss, node, publish } = await startBroker(server.url("restored"), 2_000)
    const dump = server.dump("restored")
    await publish("after the backup")
    if (run !== "this") await node.restart()
    server.load(`BEGIN; DROP SCHEMA restored CASCADE; ${dump} COMMIT;`)
    const publisher = await node.connect(4, { clientId: "late" })
    publisher.send(publishBytes(4, 0x32, "t", { messageId: 9, payload: "after the restore" }))
    expect((await loss()).message).toMatch(/gone back in time/)
    await publisher.expectClosed()
  })
})
