// A program for startSignals.long.test.ts: the real broker, whose start stands still after the listener has opened.
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import { Effect } from "effect"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { startNode } from "../../src/app/startNode.ts"
import { start, type StartBroker } from "../../src/cli/start.ts"
import { withoutSources } from "../../src/config/loadSettings.ts"
import { chooseExitCode } from "../../src/base/terminal/Exit.ts"

const { http, listeners, node } = defaultSettings
const settings = {
  ...defaultSettings,
  node: { ...node, dataDir: "data" },
  http: { ...http, enabled: false },
  listeners: listeners.filter(({ type }) => type === "tcp").map((one) => ({ ...one, address: "127.0.0.1", port: 0 }))
}
const loaded = withoutSources(settings)

const startBroker: StartBroker = (...args) =>
  Effect.flatMap(
    startNode(...args),
    ({ addresses }) => Effect.andThen(Effect.logInfo(`port ${addresses[0]?.port} is open`), Effect.never)
  )

const launch = { loaded, again: Effect.succeed(loaded), hangUp: Effect.never, version: "0.0.0" }
NodeRuntime.runMain(start(startBroker, launch), { teardown: chooseExitCode })
