// Writes invented curves of the last week into a new store, for the tests and pictures of the overview.
import { Effect } from "effect"
import * as fs from "node:fs"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { Curves } from "../../src/manage/overview/Curves.ts"
import { growingChanges } from "../../src/store/Engine.ts"
import { openEngine } from "../../src/store/openEngine.ts"

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000]
const mebibyte = 1024 ** 2

/** A plant that works by day. A consumer was offline for some hours yesterday. */
const figuresAt = (at: number, age: number) => {
  const work = Math.max(0, Math.sin((at % day / day - 0.25) * 2 * Math.PI)) ** 0.6
  const noise = 1 + 0.05 * Math.sin(at / 170_000) + 0.04 * Math.sin(at / 1_130_000)
  const backlog = age > 14 * hour && age < 19 * hour ? (19 * hour - age) / hour : 0
  const clients = Math.round(840 + 400 * work)
  return {
    clients,
    in_per_second: (310 + 520 * work) * noise,
    out_per_second: (540 + 1_150 * work) * noise,
    dropped_per_second: backlog > 4 ? 14 * noise : 0,
    queued_bytes: (0.4 * noise + 8 * Math.min(4, backlog)) * mebibyte,
    retained_messages: Math.round(5_200 - 90 * age / day),
    subscriptions: 3 * clients,
    memory_bytes: (88 + 21 * work + 8 * Math.min(4, backlog)) * mebibyte,
    store_bytes: (340 - 31 * age / day + 8 * Math.min(4, backlog)) * mebibyte
  }
}

/** The broker was down for four hours, three days ago. */
export const recordWeek = Effect.fnUntraced(function* (dataDirectory: string) {
  fs.mkdirSync(dataDirectory, { mode: 0o700, recursive: true })
  const engine = yield* openEngine(defaultSettings.store, dataDirectory, () => {})
  const changes = growingChanges()
  const now = Date.now()
  const curves = new Curves({ behind: 0, now: () => now }, { warning: () => {} })
  yield* curves.restore(engine, {
    admission: { takesOptionalRecords: true },
    putRecordLazily: (kind, key, value) => changes.records.push({ kind, key, value }),
    deleteRecordLazily: () => 0
  })
  for (let age = 7 * day; age >= 0; age -= age > hour ? 5 * minute : 10_000) {
    if (Math.abs(age - 3 * day) < 2 * hour) continue
    curves.add(now - age, [{ kind: "broker", name: "", figures: figuresAt(now - age, age) }])
  }
  curves.save()
  yield* engine.commit(changes, now)
}, Effect.scoped)
