// Results on their way to PostgreSQL while the database and the broker are killed: every acknowledged message is in the
// table, and those of one client came in their order.
import { assert, describe, it } from "@effect/vitest"
import {
  messageRuleDefaults,
  type MessageRuleSettings
} from "../../../src/features/messageRules/settings/messageRules.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"
import { MessageRulesService } from "../../../src/features/messageRules/MessageRulesService.ts"

const messages = 600
const outageMillis = 3 * 24 * 3_600_000

describe.skipIf(missingPostgres !== undefined)("a rule that writes to PostgreSQL", () => {
  it("loses no acknowledged message when the database and the broker are killed", async () => {
    const server = PostgresServer.start()
    const rule: MessageRuleSettings = {
      ...messageRuleDefaults,
      name: "keep",
      sink: "db",
      sql: `SELECT clientid, payload.n AS n FROM "t/#"`,
      template: "INSERT INTO public.t (client, n) VALUES (${clientid}, ${n})"
    }
    const broker = new DurableBroker((settings) => ({
      ...settings,
      message_rules: [rule],
      sinks: [{
        ...sinkDefaults,
        name: "db",
        type: "postgres",
        url: server.url("public"),
        batchSize: 50,
        retryMinMillis: 100,
        retryMaxMillis: 500
      }]
    }))
    try {
      server.query("CREATE TABLE public.t (at serial, client text, n int)")
      await broker.start()
      const publish = async (from: number, to: number) => {
        const clients = await Promise.all(["a", "b", "c"].map((clientId) => broker.connect(5, { clientId })))
        await Promise.all(clients.map(async (client) => {
          for (let n = from; n < to; n++) await client.publish("t/x", JSON.stringify({ n }), { qos: 1 })
        }))
      }
      await publish(0, messages / 3)
      server.pause()
      await publish(messages / 3, messages * 2 / 3)
      // The outage lasts for three days.
      jumpClock(broker.broker, outageMillis)
      const oldest = () => broker.broker.extensions.get(MessageRulesService)?.list()[0]?.oldestMillis ?? 0
      await eventually("the results are three days old", () => oldest() >= outageMillis)
      await broker.crash()
      server.resume()
      await publish(messages * 2 / 3, messages)
      const count = () => Number(server.query("SELECT count(DISTINCT (client, n)) FROM public.t"))
      await eventually(
        "no result waits",
        () => broker.broker.extensions.get(MessageRulesService)?.list()[0]?.stored === 0
      )
      await eventually("all messages are in the table", () => count() === messages * 3)
      // The first copy of each message counts. Copies may follow.
      const wrong = server.query(
        "SELECT count(*) FROM (SELECT n, lag(n) OVER (PARTITION BY client ORDER BY first) AS before FROM " +
          "(SELECT client, n, min(at) AS first FROM public.t GROUP BY client, n) AS f) AS o WHERE n < before"
      )
      assert.strictEqual(wrong, "0")
    } finally {
      await broker.stop()
      server.stop()
    }
  })
})
