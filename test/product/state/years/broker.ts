// The broker of years.release.test.ts, with the defaults and one stream. Each line of standard input lets that many ms pass,
// or asks for figures. Each response is a line of JSON. The log goes to stderr, as usual.
import { Effect, Scope } from "effect"
import { createInterface } from "node:readline"
import { Broker } from "../../../../src/app/Broker.ts"
import { defaultSettings } from "../../../../src/app/settings/catalog.ts"
import { logLayer } from "../../../../src/cli/logLayer.ts"
import { memoryLimit } from "../../../../src/base/platform/memoryLimit.ts"
import { usedMemory } from "../../../../src/base/platform/usedMemory.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { liveBytes } from "../../../support/liveBytes.ts"
import { hurry, jump } from "./fastClock.ts"

/** Virtual time also passes while the thread of the store waits for a busy machine. */
const overrides = { "listeners.ws.enabled": "false", "store.refuse_after": "10m" }
const loaded = fromToml(`[streams.home]\nfilters = ["home/#"]`, overrides)({
  ...defaultSettings,
  node: { ...defaultSettings.node, dataDir: process.argv[2] ?? "" }
})
const broker = await Effect.runPromise(
  Broker.start(loaded).pipe(
    Effect.provideService(Scope.Scope, Scope.makeUnsafe()),
    Effect.provide(logLayer({ ...defaultSettings.log, format: "logfmt" }))
  )
)
const { budget, journal } = broker.services

/** Time must not run away from a commit, or the store would seem to stall. */
const committed = () => new Promise<void>((resolve) => journal.commits.whenIdle(resolve))
const keptUp = () => journal.commits.oldestBatchMillis > 1_000 ? committed() : undefined

const figures = () => ({
  usedMemory: usedMemory(),
  liveBytes: liveBytes(),
  storeBytes: budget.usedBytes,
  sessions: broker.sessions.clientCount,
  // The warnings about space depend on the moment of their check.
  alerts: broker.services.log.alerts.active.map(({ kind }) => kind)
    .filter(({ concern, severity }) => severity !== "info" && !(concern === "store" && severity === "warning"))
    .map(({ name }) => name)
})
export type Figures = ReturnType<typeof figures>

console.log(JSON.stringify({ port: broker.addresses[0]?.port, memoryLimit: memoryLimit() }))
for await (const line of createInterface({ input: process.stdin })) {
  if (line !== "figures") {
    await committed()
    jump(Number(line))
    await hurry(3_000, keptUp)
  }
  console.log(JSON.stringify(line === "figures" ? figures() : { now: Date.now() }))
}
process.exit()
