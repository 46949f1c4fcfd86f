// A program with brokers inside, for createBroker.deno.test.ts. It never calls process.exit.
import mqtt from "mqtt"
import { createBroker } from "../../src/library/index.ts"

const connect = (url: string) => mqtt.connectAsync(url, { reconnectPeriod: 0 }, false)

if (process.argv[2] === "loud") {
  const broker = await createBroker({ log: {}, authenticate: () => Promise.reject(new Error("no database")) })
  await connect(broker.url).catch(() => {})
  await broker.close()
} else {
  const asked = Promise.withResolvers<void>()
  const neverReturns = () => {
    asked.resolve()
    return new Promise<undefined>(() => {})
  }
  await using plain = await createBroker({ onMessage: neverReturns, authentication: { timeout: "5m" } })
  await using withHttp = await createBroker({ http: {}, onLog: ({ message }) => console.log(message) })
  await createBroker({ listeners: { tcp: { port: withHttp.port } } }).catch(() => {})
  const client = await connect(plain.url)
  client.publish("t", "waits for ever")
  await asked.promise
  const events = ["SIGINT", "SIGTERM", "SIGHUP", "uncaughtException", "unhandledRejection"]
  console.log(`handlers: ${events.reduce((sum, event) => sum + process.listenerCount(event), 0)}`)
}
