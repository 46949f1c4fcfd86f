// The rules by which a node loads, configures and ends the extensions of its features.
import { Context, Deferred, Effect, Exit, Fiber, Layer, Scope } from "effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { LiveSettings } from "../../../src/manage/config/LiveSettings.ts"
import { decide, Deciders } from "../../../src/manage/feature/Deciders.ts"
import { addHooks, failIfAny } from "../../../src/manage/feature/Extension.ts"
import { Extensions } from "../../../src/manage/feature/Extensions.ts"
import { observe, observerPlace } from "../../../src/manage/feature/observe.ts"
import { parts } from "../../../src/manage/feature/parts.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { Observers } from "../../../src/metrics/Observers.ts"
import { storeFailure } from "../../../src/store/Engine.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"

const Toy = Context.Service("test/Toy")
const run = Effect.runPromise
const isOn = ({ log }) => log.level === "debug"
const switchedOn = { ...defaultSettings, log: { ...defaultSettings.log, level: "debug" } }

const toy = (make, more = {}) => {
  const layer = Layer.effect(Toy)(make)
  return { noun: "toy", phase: "joined", provides: Toy, load: async () => ({ layer }), ...more }
}

/** Notes each event of its life. */
const noting = (events, name, more = {}) => {
  const note = (event) => Effect.sync(() => void events.push(`${event} ${name}`))
  const hooks = { apply: () => note("apply"), onReady: () => note("ready") }
  return toy(Effect.all([note("load"), addHooks(hooks), Effect.addFinalizer(() => note("end"))]), more)
}

const start = async (declared, isRecovery = false) => {
  const scope = Scope.makeUnsafe()
  const close = () => run(Scope.close(scope, Exit.void))
  onTestFinished(close)
  const log = new EventLog(() => {}, () => 0, 0)
  const live = new LiveSettings(defaultSettings, log)
  const [observers, hooks] = [new Observers(), { sender: null }]
  const node = {
    observers,
    deciders: new Deciders({ publish: { hooks } }),
    live,
    log,
    clock: { now: () => 0 },
    get currentSettings() {
      return live.current
    }
  }
  const extensions = new Extensions(declared, isRecovery)
  for (const phase of ["store", "core", "restored", "cluster", "joined", "listening", "ready"]) {
    await run(Scope.provide(extensions.enter(phase, node), scope))
  }
  return {
    close,
    log,
    extensions,
    hooks,
    observers,
    reload: (settings = switchedOn) => run(live.change(settings, true))
  }
}

it("extensions load in their phases, take settings in the order of the list, and end in reverse", async () => {
  const events = []
  const { close } = await start([
    noting(events, "c", { phase: "listening" }),
    noting(events, "a"),
    noting(events, "b", { phase: "core" })
  ])
  await close()
  expect(events.join(", ")).toBe(
    "load b, load a, apply a, apply b, load c, apply c, ready c, ready a, ready b, end c, end b, end a"
  )
})

it("a reload loads an extension once, and it ends at its place in the list", async () => {
  const events = []
  const whileOff = { ends: ["kind"], metrics: () => ["idle"] }
  const { close, extensions, reload } = await start([
    noting(events, "a", { isNeeded: isOn, whileOff }),
    noting(events, "b")
  ])
  expect(events.splice(0)).toEqual(["load b", "apply b", "ready b"])
  expect([extensions.uncheckedKinds, extensions.metrics()]).toEqual([["kind"], ["idle"]])
  await reload()
  await reload(defaultSettings)
  expect([extensions.uncheckedKinds, extensions.metrics()]).toEqual([[], []])
  await close()
  expect(events.join(", ")).toBe("load a, ready a, apply a, apply b, apply a, apply b, end b, end a")
})

it("a recovery broker runs only the extensions that ask for it, and is never ready", async () => {
  const events = []
  await start([noting(events, "a"), noting(events, "b", { inRecovery: true })], true)
  expect(events).toEqual(["load b", "apply b"])
})

it("an extension that loads during the stop does not begin its work", async () => {
  const events = []
  const { extensions } = await start([noting(events, "a", { isNeeded: isOn })])
  await run(Effect.andThen(extensions.beforeStop, extensions.load(Toy)))
  expect(events).toEqual(["load a"])
})

it.each(["stop", "end"])("the %s of a node interrupts a load, and then frees what it has made", async (event) => {
  const [events, begun] = [[], Deferred.makeUnsafe()]
  const note = (text) => () => Effect.sync(() => events.push(text))
  const make = Effect.all([
    Effect.addFinalizer(note("freed")),
    Deferred.succeed(begun, true),
    Effect.onInterrupt(Effect.never, note("interrupted"))
  ])
  const { close, extensions } = await start([toy(make, { isNeeded: isOn })])
  Effect.runFork(extensions.load(Toy))
  await run(Deferred.await(begun))
  await (event === "stop" ? run(extensions.beforeStop) : close())
  expect(events).toEqual(["interrupted", "freed"])
})

it("an error ends the start with 78, and is a fault of a reload", async () => {
  const failing = addHooks({ apply: () => failIfAny(["wrong"]) })
  await expect(start([toy(failing)])).rejects.toMatchObject({ exitCode: 78, message: "wrong" })
  expect((await (await start([toy(failing, { isNeeded: isOn })])).reload()).faults).toEqual(["wrong"])
})

it("the next reload repeats a load that the store has failed", async () => {
  let attempts = 0
  const make = Effect.suspend(() =>
    ++attempts === 1 ? Effect.fail(storeFailure("other", "down")) : Effect.succeed("up")
  )
  const { extensions, reload } = await start([toy(make, { isNeeded: isOn })])
  expect([(await reload()).faults, extensions.get(Toy)]).toEqual([["down"], undefined])
  expect([(await reload()).faults, extensions.get(Toy)]).toEqual([[], "up"])
})

it("a layer is built once, even if the first caller is interrupted", async () => {
  const [begun, goOn] = [Deferred.makeUnsafe(), Deferred.makeUnsafe()]
  let builds = 0
  const make = Effect.suspend(() => Effect.andThen(Deferred.succeed(begun, ++builds), Deferred.await(goOn)))
  const { extensions } = await start([toy(make, { isNeeded: isOn })])
  const first = Effect.runFork(extensions.load(Toy))
  await run(Effect.all([Deferred.await(begun), Fiber.interrupt(first), Deferred.succeed(goOn, "up")]))
  expect([await run(extensions.load(Toy)), builds]).toEqual(["up", 1])
})

it("each node builds its own service, from the parts that the layer names", async () => {
  const declared = [toy(parts("currentSettings"))]
  const [one, other] = [await start(declared), await start(declared)]
  await one.reload()
  expect([one, other].map(({ extensions }) => isOn(extensions.get(Toy).currentSettings))).toEqual([true, false])
  expect(Object.keys(one.extensions.get(Toy))).toEqual(["currentSettings"])
})

// Receipts need no setting: any publisher can ask for one.
it("a broker with default settings loads only the history of alerts, the list of devices, receipts and dead letters", async () => {
  const inner = await startInnerBrokerWithoutStore()
  onTestFinished(() => inner.stop())
  const loaded = inner.broker.extensions.all.filter(({ hooks }) => hooks !== undefined)
  expect(loaded.map(({ declaration }) => declaration.noun)).toEqual([
    "stream",
    "history of alerts",
    "device",
    "receipt",
    "dead letter"
  ])
})

it("a renewal that nobody waits for logs its error", async () => {
  const errors = []
  let renew
  const { log } = await start([
    toy(addHooks({ apply: () => failIfAny(errors) }), { follow: (_, given) => renew = given })
  ])
  const logged = new Promise((resolve) => vi.spyOn(log, "error").mockImplementation((...line) => resolve(line)))
  errors.push("no such file")
  renew()
  expect((await logged).slice(0, 2)).toEqual(["toy not changed", { fault: "no such file" }])
})

it("two extensions get the same event, until their scopes end", async () => {
  const events = []
  let setLater
  const observer = (name) => ({ unsubscribed: (sessionId) => void events.push(`${name} ${sessionId}`) })
  const { close, observers } = await start([
    toy(observe(observer("a"))),
    toy(Effect.map(observerPlace, (set) => setLater = set))
  ])
  observers.unsubscribed("1")
  setLater(observer("b"))
  observers.unsubscribed("2")
  expect(events).toEqual(["a 1", "a 2", "b 2"])
  await close()
  expect(observers.unsubscribed).toBeNull()
  setLater(observer("b"))
  expect(observers.unsubscribed).toBeNull()
})

it("a question has one decider, which stays after the end of its scope", async () => {
  const sender = (message) => message
  const { close, hooks } = await start([toy(decide("sender", sender))])
  await close()
  expect(hooks.sender).toBe(sender)
  await expect(start([toy(decide("sender", sender)), toy(decide("sender", null))])).rejects.toThrow(
    "one extension decides sender"
  )
})

it("a load that fails leaves no observer, and the next one can decide again", async () => {
  let isFailing = true
  const end = Effect.suspend(() => isFailing ? Effect.fail("no store") : Effect.void)
  const make = Effect.all([observe({ unsubscribed: () => {} }), decide("sender", null), end])
  const { extensions, observers } = await start([toy(make, { isNeeded: () => false })])
  expect([await run(Effect.flip(extensions.load(Toy))), observers.unsubscribed]).toEqual(["no store", null])
  isFailing = false
  await run(extensions.load(Toy))
  expect(observers.unsubscribed).not.toBeNull()
})

it("at a stop, the last extension goes first", async () => {
  const events = []
  const stopping = (name) => toy(addHooks({ beforeStop: Effect.sync(() => void events.push(name)) }))
  const { extensions } = await start([stopping("a"), stopping("b")])
  await run(extensions.beforeStop)
  expect(events).toEqual(["b", "a"])
})
