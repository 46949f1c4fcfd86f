// A program for start.long.deno-release.test.ts: the real start of the command line over a broker that misbehaves as its first argument
// says.
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import { Effect } from "effect"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { type RunningBroker, start, type StartBroker } from "../../src/cli/start.ts"
import { withoutSources } from "../../src/config/loadSettings.ts"
import { withoutStored } from "../../src/manage/config/stored/usableSettings.ts"
import { chooseExitCode } from "../../src/base/terminal/Exit.ts"

const [misbehaviour = "", dataDir = ""] = process.argv.slice(2)

const settings = {
  ...defaultSettings,
  node: { ...defaultSettings.node, dataDir, shutdownTimeoutMillis: misbehaviour === "never-shuts-down" ? 300 : 0 }
}

const loaded = withoutSources(settings)

const broker: RunningBroker = {
  addresses: [],
  httpAddresses: [],
  currentSettings: settings,
  nodeSettings: { inForce: withoutStored(loaded) },
  followHealth: () => {},
  run: misbehaviour === "crashes" ? Effect.fail("router crashed 11 times in 10 s") : Effect.never
}

const startBroker = Effect.fnUntraced(function* (_: unknown, { offerShutdown }: Parameters<StartBroker>[1]) {
  if (misbehaviour === "never-ends") yield* Effect.addFinalizer(() => Effect.never)
  if (misbehaviour === "has-no-disk") return yield* Effect.fail({ message: "the disk is full", exitCode: 74 })
  if (misbehaviour === "waits-to-start") {
    yield* Effect.logInfo("waiting")
    return yield* Effect.never
  }
  offerShutdown(misbehaviour === "never-shuts-down" ? Effect.never : Effect.void)
  return broker
})

const launch = { loaded, again: Effect.succeed(loaded), hangUp: Effect.never, version: "0.0.0" }
NodeRuntime.runMain(start(startBroker, launch), { teardown: chooseExitCode })
