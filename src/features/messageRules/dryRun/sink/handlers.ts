// Tries the draft of a sink.
import { Effect } from "effect"
import { type Handlers, logChange } from "../../../../manage/server/Handlers.ts"
import type { Parts } from "../../../../manage/server/NodeParts.ts"
import type { DryRunStep, SinkDryRun } from "../../../../manage/trials/api.ts"
import { bounded, limited, named, settingsOf } from "../../../../manage/trials/dryRun.ts"
import { openSink } from "../../openSink.ts"
import type { SinkSettings } from "../../settings/sinks.ts"
import { type DoubtfulFinding, fullReason, type SinkFailed, type SinkHost } from "../../Sink.ts"
import type { TemplateInvalid } from "../../template.ts"
import type { SinkDraft, SinkTrialApi } from "./api.ts"

type Needs = Parts<
  "api" | "auditLog" | "counters" | "currentSettings" | "log" | "nodeSettings" | "requestLimits" | "scheduler"
>

const dryRunSink = Effect.fnUntraced(function* (node: Needs, draft: SinkDraft) {
  const settings = yield* settingsOf(node, draft)
  const sink = yield* named("sinks", settings.sinks, draft.name)
  yield* logChange(node, "sink tested", { sink: sink.name })
  return yield* trySink(limited(sink, settings), settings.node, draft.template)
})

const passed = (step: string, finding: string | DoubtfulFinding): DryRunStep =>
  typeof finding === "string" ? { step, ok: true, text: finding } : { step, ok: true, is_doubtful: true, ...finding }

/**
 * Tries a sink step by step: its settings, the way to its target, and the template of a message rule. No result is
 * written.
 */
export const trySink = Effect.fnUntraced(function* (
  settings: SinkSettings,
  host: SinkHost,
  template: string | undefined
): Effect.fn.Return<SinkDryRun> {
  const steps: Array<DryRunStep> = []
  const step = <A, R>(
    name: string,
    work: Effect.Effect<A, SinkFailed | TemplateInvalid, R>,
    findingOf: (found: A) => string | DoubtfulFinding
  ) =>
    work.pipe(
      Effect.tap((found) => Effect.sync(() => steps.push(passed(name, findingOf(found))))),
      Effect.mapError((failure): DryRunStep => ({
        step: name,
        ok: false,
        text: failure._tag === "SinkFailed" ? fullReason(failure) : failure.message
      }))
    )
  const all = Effect.gen(function* () {
    const sink = yield* step("settings", openSink(settings, host), () => "the sink has the settings that it needs")
    yield* step("connect", sink.probe, (finding) => finding)
    if (template === undefined) return
    const checked = Effect.flatMap(Effect.fromResult(sink.writer(template)), ({ check }) => check ?? Effect.undefined)
    yield* step("template", checked, (finding) => finding ?? "the template is valid")
  })
  yield* Effect.catch(Effect.scoped(all), (failed) => Effect.sync(() => steps.push(failed)))
  return { ok: steps.every(({ ok }) => ok), steps }
})

export const handlers: Handlers<typeof SinkTrialApi, Needs> = (node) => ({
  sink: ({ payload }) => bounded(node, dryRunSink(node, payload))
})
