// Random histories of the parts of access control that wait for a database, a web service or a password hash. The
// history decides when each request ends, and how.
import { Clock, Deferred, Effect, Fiber, Scope } from "effect"
import { TestClock } from "effect/testing"
import { generateKeyPairSync } from "node:crypto"
import { PasswordChecks } from "../../../src/access/authentication/passwords/PasswordChecks.ts"
import { backendFailure } from "../../../src/access/backends/Backend.ts"
import { BackendPool } from "../../../src/access/backends/ConnectionPool.ts"
import { awaited } from "../../../src/access/rules/AskedRules.ts"
import { FetchedSource } from "../../../src/access/rules/FetchedRules.ts"
import { anyQoS, nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { KeySet } from "../../../src/access/tokens/KeySet.ts"
import { RemoteKeys } from "../../../src/access/tokens/RemoteKeys.ts"
import { applicantOf, CurrentApplicant } from "../../../src/access/whenAdmitted.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { authenticatorParts } from "../../support/authenticatorParts.ts"
import { checkCount } from "../../support/innerState.ts"
import { rule, same } from "../../support/invariants/rule.ts"
import { fiberHistory, othersRun, takeOne } from "./histories.ts"

fiberHistory("BackendPool keeps its limits, and never uses a connection that has failed", function* (random) {
  const [poolSize, maxWaiting] = [1 + random.below(3), random.below(4)]
  const [open, working, repeats, callers, lines] = [new Set(), new Set(), new Set(), [], []]
  let [now, isReachable, wrongUses, maxAttempts] = [0, true, 0, 0]
  const log = { warning: () => lines.push("away"), info: () => lines.push("back") }
  const connect = () => {
    const connection = { isClosed: false, isUsable: true, isOpen: () => !connection.isClosed }
    open.add(connection)
    return connection
  }
  const pool = new BackendPool({
    name: "db",
    settings: { poolSize, maxWaiting, timeoutMillis: 100, breakerFailures: 3, breakerRestMillis: 30 },
    host: { now: () => now, log, counters: new Counters() },
    open: Effect.suspend(() =>
      isReachable
        ? Effect.acquireRelease(Effect.sync(connect), (connection) => Effect.sync(() => open.delete(connection)))
        : Effect.fail(backendFailure("away", "no connection"))
    )
  })
  const request = (attempts = 0) =>
    pool.use((connection) =>
      Effect.callback((resume) => {
        if (!connection.isUsable || connection.isClosed || !open.has(connection)) wrongUses++
        connection.isUsable = false
        maxAttempts = Math.max(maxAttempts, ++attempts)
        const respond = (kind) => {
          end()
          connection.isUsable = kind !== "away"
          resume(kind === "rows" ? Effect.void : Effect.fail(backendFailure(kind, kind)))
        }
        const end = () => [working, repeats].forEach((all) => all.delete(respond))
        working.add(respond)
        if (attempts > 1) repeats.add(respond)
        return Effect.sync(end)
      })
    )
  const pending = () => callers.filter((fiber) => fiber.pollUnsafe() === undefined).length
  return {
    *step() {
      isReachable = !random.chance(8)
      if (random.chance(2)) callers.push(yield* Effect.forkChild(request()))
      else random.one([...working])?.(random.one(["rows", "rows", "refused", "away"]))
      if (random.chance(10)) callers.at(-1)?.interruptUnsafe()
      if (random.chance(10) && open.size > 0) random.one([...open]).isClosed = true
      if (random.chance(6)) {
        now += 40
        yield* TestClock.adjust(40)
      }
      yield* othersRun
      rule(repeats.size <= poolSize && open.size <= poolSize + repeats.size, "only a repeat exceeds pool_size")
      rule(pending() <= poolSize + maxWaiting, "max_waiting holds")
      same(wrongUses, 0, "the number of requests on a failed or busy connection")
      rule(maxAttempts <= 2, "a request is repeated only once")
      rule(lines.every((line, at) => line === (at % 2 === 0 ? "away" : "back")), "each change has one log line")
    },
    *end() {
      yield* pool.close
      for (const respond of [...working]) respond("rows")
      yield* TestClock.adjust(100)
      yield* othersRun
      same(pending(), 0, "the number of callers after the time limit")
      same(open.size, 0, "the number of connections at the end")
    }
  }
})

fiberHistory("PasswordChecks keeps its limits while clients come and go", function* (random) {
  const limits = { hashesAtATime: 1 + random.below(3), hashesWaiting: 3 + random.below(3), hashesWaitingPerAddress: 3 }
  const checks = new PasswordChecks(limits, new Counters())
  const addresses = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
  const [clients, running] = [[], []]
  const waiting = () => clients.filter(({ fiber, hasBegun }) => !hasBegun && fiber.pollUnsafe() === undefined)
  const waitingAt = (address) => waiting().filter((client) => client.address === address)
  const arrive = function* (address) {
    const client = { address, hasBegun: false, overtaken: 0, isFirst: waitingAt(address).length === 0 }
    const hash = Effect.callback((resume) => {
      client.hasBegun = true
      for (const other of waiting()) other.overtaken++
      running.push(() => resume(Effect.succeed(true)))
    })
    client.fiber = yield* Effect.forkDetach(
      Effect.provideService(checks.run(hash), CurrentApplicant, applicantOf({ address }))
    )
    clients.push(client)
  }
  return {
    *step() {
      if (random.chance(3)) takeOne(random, running)?.()
      else yield* arrive(random.one([addresses[0], ...addresses]))
      if (random.chance(4)) random.one(clients.slice(-8))?.fiber.interruptUnsafe()
      yield* othersRun
      rule(running.length <= limits.hashesAtATime, "hashes_at_a_time holds")
      rule(waiting().length <= limits.hashesWaiting, "hashes_waiting holds")
      rule(addresses.every((address) => waitingAt(address).length <= 3), "hashes_waiting_per_address holds")
      rule(waiting().length === 0 || running.length === limits.hashesAtATime, "no check waits without need")
      same(checkCount(checks), running.length + waiting().length, "the number of checks")
      for (const { fiber, overtaken } of clients.filter(({ isFirst }) => isFirst)) {
        rule(overtaken < addresses.length, "addresses take turns")
        rule(typeof fiber.pollUnsafe()?.value !== "string", "the first client of an address is not refused")
      }
    }
  }
})

fiberHistory("FetchedRules decides only with rules, and keeps them if a fetch fails", function* (random) {
  const [onFailure, fetches] = [random.one(["deny", "ignore"]), 1 + random.below(3)]
  const requests = []
  let now = 0
  const source = new FetchedSource({
    name: "db",
    find: (subject) => Effect.callback((resume) => void requests.push({ subject, resume })),
    onFailure,
    refreshMillis: 3_000,
    fetches,
    known: new WeakMap(),
    parts: { now: () => now, fork: Effect.runFork, log: { warning: () => {} } }
  })
  // The line of a decision shows which fetch has brought the rule.
  const clients = ["a", "b", "c", "d"].map(nobodyKnown)
    .map((subject) => ({ subject, rules: source.for(subject), line: undefined, until: 0, waiters: 0, renews: false }))
  const respond = ({ resume, subject }, line) => {
    const client = clients.find((one) => one.subject === subject)
    if (random.chance(2)) resume(random.one([Effect.fail({ message: "away" }), Effect.die("a defect")]))
    else {
      client.line = line
      const rules = [{ effect: "allow", who: { _tag: "All" }, action: "pubsub", qos: anyQoS, line }]
      resume(Effect.succeed({ file: "db", dialect: "first_match", rules }))
    }
    client.renews = false
    client.until = now + (client.line === undefined ? 1_000 : 3_000)
  }
  return {
    *step(number) {
      now += random.below(400)
      if (random.chance(2) && requests.length > 0) respond(takeOne(random, requests), number + 1)
      yield* othersRun
      const client = random.one(clients)
      const decision = random.chance(2) ? client.rules.publish("t", 0, false) : client.rules.subscribe("t", 0, false)
      const isDue = now >= client.until
      same(decision === awaited, isDue && client.line === undefined, "whether the decision waits")
      client.renews ||= isDue && client.line !== undefined
      if (decision === awaited) {
        client.waiters++
        client.rules.fetch(() => client.waiters--)
      } else {
        same(client.waiters, 0, "the number of waiters after a response")
        if (client.line !== undefined) same(decision?.line, client.line, "the rule that decides")
        else same(decision?.allowed, onFailure === "deny" ? false : undefined, "the decision without rules")
      }
      yield* othersRun
      same(new Set(requests.map(({ subject }) => subject)).size, requests.length, "the number of clients that fetch")
      const wanted = clients.filter(({ renews, waiters }) => waiters > 0 || renews).length
      same(requests.length, Math.min(fetches, wanted), "the number of fetches")
    }
  }
})

const publicKey = generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey.export({ format: "jwk" })

fiberHistory("RemoteKeys sends one request at a time, keeps its pause, and uses no old key", function* (random) {
  const [cooldownMillis, refreshMillis, maxAgeMillis] = [20, 50, 100]
  const kids = ["a", "b", "c"]
  const [requests, begun, lookups, publishedAt] = [[], [], [], new Map()]
  let now = 0
  const download = Effect.suspend(() => {
    begun.push(now)
    requests.push(Deferred.makeUnsafe())
    return Deferred.await(requests.at(-1))
  })
  const keys = new RemoteKeys(
    { name: "keys", address: { jwksUrl: "" }, times: { cooldownMillis, refreshMillis, maxAgeMillis } },
    authenticatorParts(),
    { download, clock: yield* Clock.Clock, scope: Scope.makeUnsafe() }
  )
  const respond = (request) => {
    if (random.chance(2)) return Deferred.fail(request, "away")
    const published = kids.filter(() => !random.chance(3))
    for (const kid of published) publishedAt.set(kid, now)
    return Deferred.succeed(request, new KeySet(published.map((kid) => ({ ...publicKey, kid }))))
  }
  const isKnown = (kid) => keys.current?.keys.some(({ id }) => id === kid)
  const lookUp = Effect.fnUntraced(function* (kid, askedAt) {
    if (!isKnown(kid)) yield* keys.renewal() ?? Effect.void
    if (isKnown(kid)) rule(askedAt - publishedAt.get(kid) <= maxAgeMillis, "an old key verifies nothing")
  })
  return {
    *step() {
      const millis = random.one([0, 5, 10, 60])
      now += millis
      yield* TestClock.adjust(millis)
      for (let count = random.below(3); count > 0; count--) {
        lookups.push(yield* Effect.forkChild(lookUp(random.one(kids), now), { startImmediately: true }))
      }
      if (random.chance(2) && requests.length > 0) yield* respond(requests.pop())
      yield* othersRun
      rule(requests.length <= 1, "there is one request at a time")
      rule(begun.length < 2 || begun.at(-1) - begun.at(-2) >= cooldownMillis, "requests keep their pause")
    },
    *end() {
      for (const request of requests) yield* respond(request)
      yield* Fiber.joinAll(lookups)
    }
  }
})
