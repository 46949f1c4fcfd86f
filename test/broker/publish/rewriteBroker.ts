// What the tests of delayed messages, topic rewrite and subscriptions at connect share.
import { Effect, Result } from "effect"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { Broker } from "../../../src/app/Broker.ts"
import { decodeSettings } from "../../../src/app/settings/catalog.ts"
import { parseSettings } from "../../../src/config/parseSettings.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import type { TestClient } from "../../support/TestClient.ts"

interface Setup {
  readonly change?: (settings: Settings) => Settings
  /** The text of an acl.config, and that of a plugin. */
  readonly rules?: string
  readonly plugin?: string
}

export const decodeToml = (toml: string) => decodeSettings([Result.getOrThrow(parseSettings("a.toml", toml))])

/** Takes `[rewrite]` and `[auto_subscribe]` from the text. */
export const withTopics = (toml: string) => (settings: Settings): Settings => {
  const { auto_subscribe, rewrite } = Result.getOrThrow(decodeToml(toml))
  return { ...settings, auto_subscribe, rewrite }
}

/** `run` also gets the folder with the files of the setup. */
export const usingBroker = async (
  { change = (same) => same, plugin, rules = "{allow, all}." }: Setup,
  run: (at: InnerBroker, files: string) => Promise<void>
): Promise<void> => {
  const files = mkdtempSync(join(tmpdir(), "emqttd-rewrite-"))
  const [path, directory] = [join(files, "acl.config"), join(files, "plugins")]
  writeFileSync(path, rules)
  mkdirSync(directory)
  if (plugin !== undefined) writeFileSync(join(directory, "one.js"), plugin)
  const at = await startInnerBroker((settings) =>
    change({
      ...settings,
      authorization: { ...settings.authorization, sources: [{ type: "acl_config", path }] },
      plugins: { ...settings.plugins, directory: plugin === undefined ? "" : directory, timeLimitMillis: 30_000 }
    })
  )
  try {
    await run(at, files)
  } finally {
    await at.stop()
    rmSync(files, { recursive: true, force: true })
  }
}

export const withRules = ({ broker }: InnerBroker, files: string, rules: string): Promise<void> => {
  writeFileSync(join(files, "acl.config"), rules)
  return Effect.runPromise(broker.reloadRules())
}

/** Brings all waiting messages nearer to their time, so that a test does not race against the clock. */
export const passTime = ({ services }: Broker, seconds: number): void => {
  for (const one of services.delayed.values()) Object.assign(one, { dueAt: one.dueAt - seconds * 1_000 })
}

/** Publishes with QoS 1, and returns the reason code of PUBACK. */
export const ackCodeOf = async (client: TestClient, topic: string, payload = ""): Promise<number> => {
  const messageId = client.nextPacketIdentifier()
  client.send({ cmd: "publish", topic, payload, qos: 1, messageId, dup: false, retain: false })
  return (await client.receive("puback", { messageId })).reasonCode ?? 0
}

export const topicsOf = (messages: ReadonlyArray<{ readonly topic: string }>) => messages.map(({ topic }) => topic)

export const logged = ({ lines }: InnerBroker, event: string): string =>
  lines.filter((line) => line.startsWith(event)).join("\n")
