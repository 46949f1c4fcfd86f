// Puts the declarations into `publish`, while the settings have some.
import { Context, Effect, Layer } from "effect"
import type { Settings } from "../../config/Settings.ts"
import { decider } from "../../manage/feature/Deciders.ts"
import { addHooks, failIfAny } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { Message } from "../../mqtt/Message.ts"
import { announcementOf } from "./announcement.ts"
import { announcementTopic } from "./settings/names.ts"
import { loadAll } from "./loadDeclaration.ts"
import { PayloadChecks } from "./PayloadChecks.ts"
import { PayloadsService } from "./PayloadsService.ts"

export const layer = Layer.effectContext(Effect.gen(function* () {
  const node = yield* parts("counters", "currentSettings", "log", "publish", "retainer", "scheduler")
  const setHooks = yield* decider("payloads")
  const checks = new PayloadChecks(node)
  /** A declaration whose files have an error stays as it was. */
  const load = Effect.fnUntraced(function* ({ payloads }: Settings) {
    const [loaded, errors] = yield* loadAll(payloads)
    const known = [...loaded, ...checks.all]
    checks.configure(payloads.flatMap(({ name }) => known.find(({ settings }) => settings.name === name) ?? []))
    setHooks(checks.all.length === 0 ? null : checks)
    const rest = { qos: 0, retain: true, publisher: "", properties: null, now: node.scheduler.now } as const
    node.retainer.keepSystem(Message.make({ topic: announcementTopic, payload: announcementOf(checks.all), ...rest }))
    return errors.map(({ key, message }) => `${key}: ${message}`)
  })
  // Restored sessions publish their wills before the first call of `apply`, which then reports the errors.
  yield* load(node.currentSettings)
  yield* addHooks({
    apply: (settings) => Effect.flatMap(load(settings), failIfAny),
    sweep: ({ deletes }) => Effect.sync(() => deletes && checks.all.forEach(({ tally }) => tally.samples.clear()))
  })
  return Context.make(PayloadsService, checks)
}))
