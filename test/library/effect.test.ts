// The broker as a Layer.
import { assert, it } from "@effect/vitest"
import { Context, Effect, Layer, Scope, Stream } from "effect"
import { Broker, layer, make } from "../../src/library/effect.ts"
import { TestClient } from "../support/TestClient.ts"

class Users extends Context.Service<Users, ReadonlySet<string>>()("test/Users") {}

const authenticate = ({ userName = "" }: { readonly userName: string | undefined }) =>
  Effect.gen(function* () {
    if (userName === "broken") return yield* Effect.fail(new Error("no database"))
    if (userName === "late") yield* Effect.yieldNow
    return (yield* Users).has(userName)
  })

it.live("runs functions with the services of the host program, and streams messages and events", () => {
  const errors: Array<string> = []
  return Effect.gen(function* () {
    const broker = yield* Broker
    const [messages, clients] = [yield* broker.subscribe("a/#"), yield* broker.events("connected")]
    yield* broker.publish("a/b", "1", { qos: 1 })
    const codes = yield* Effect.forEach(["ann", "late", "bob", "broken"], (username) =>
      Effect.promise(async () => {
        const client = await TestClient.open(broker.port, 5, "tcp")
        client.sendConnect({ username })
        return (await client.receive("connack").finally(() => client.drop())).reasonCode
      }))
    assert.deepStrictEqual(codes, [0, 0, 0x86, 0x88])
    assert.deepStrictEqual(errors, ["authenticate has failed: no database"])
    assert.deepStrictEqual((yield* Stream.runCollect(Stream.take(messages, 1))).map((one) => one.text()), ["1"])
    assert.deepStrictEqual((yield* Stream.runCollect(Stream.take(clients, 2))).map((one) => one.userName), [
      "ann",
      "late"
    ])
  }).pipe(
    Effect.provide(
      Layer.provide(
        layer({ authenticate, onError: ({ message }) => Effect.sync(() => void errors.push(message)) }),
        Layer.succeed(Users, new Set(["ann", "late"]))
      )
    )
  )
})

it.live("has typed failures, and a stream that loses a message fails", () =>
  Effect.gen(function* () {
    assert.strictEqual((yield* Effect.flip(make({ listeners: { tcp: { port: -1 } } }))).code, "settings_invalid")
    const broker = yield* make()
    assert.strictEqual((yield* Effect.flip(broker.subscribe("a/#/b"))).code, "invalid_argument")
    const messages = yield* broker.subscribe("t", { capacity: 2 })
    yield* Effect.forEach(["1", "2", "3"], (text) => broker.publish("t", text))
    const read: Array<string> = []
    const failure = yield* Effect.flip(Stream.runForEach(messages, (one) => Effect.sync(() => read.push(one.text()))))
    assert.deepStrictEqual([read, failure.code], [["1", "2"], "too_slow"])
  }))

it.live("closes the broker with its scope, and that ends the streams", () =>
  Effect.gen(function* () {
    const outer = yield* Effect.scope
    const { broker, messages } = yield* Effect.scoped(Effect.gen(function* () {
      const broker = yield* make()
      return { broker, messages: yield* Scope.provide(broker.subscribe("t"), outer) }
    }))
    assert.deepStrictEqual(yield* Stream.runCollect(messages), [])
    assert.strictEqual((yield* Effect.flip(broker.publish("t", ""))).code, "closed")
  }))
