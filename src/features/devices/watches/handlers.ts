// Lists the watches and their topics, counts matches, and forgets topics.
import { Effect } from "effect"
import { Invalid, NotFound } from "../../../manage/errors.ts"
import { commitChange, type Handlers } from "../../../manage/server/Handlers.ts"
import { type Parts, runInSlices } from "../../../manage/server/NodeParts.ts"
import { pageResponse } from "../../../manage/server/pageResponse.ts"
import { validateTopicFilter } from "../../../mqtt/Topic.ts"
import { devicesOn } from "../DevicesService.ts"
import { watchUnreadable } from "./alerts.ts"
import type { WatchesApi } from "./api.ts"
import { isSensorKey, nameOfKey, prefixOfKey } from "./keys.ts"
import { deviceSelector, topicSelector } from "./selection.ts"
import { WatcherService } from "./WatcherService.ts"

type Needs = Parts<"auditLog" | "currentSettings" | "extensions" | "journal" | "log" | "scheduler">

const secondsOf = (millis: number): number | null => millis === Infinity ? null : millis / 1000

const unreadableOf = ({ log }: Needs, watch: string) => {
  const alert = log.alerts.active.find(({ kind, subject }) => kind === watchUnreadable && subject === watch)
  return alert && { unreadable: alert.detail }
}

export const handlers: Handlers<typeof WatchesApi, Needs> = (node) => ({
  list: Effect.fnUntraced(function* () {
    const watcher = node.extensions.get(WatcherService)
    if (watcher !== undefined) yield* watcher.look()
    return {
      watches: node.currentSettings.watches.map((
        { devices, except, forMillis, name, offlineMillis, severity, silentMillis, tags, topics, until, when }
      ) => ({
        name,
        devices,
        tags,
        topics,
        except,
        severity,
        not_installed: watcher?.lateDevices.counts.get(name)?.notInstalled ?? 0,
        offline_for_seconds: secondsOf(offlineMillis),
        no_message_for_seconds: secondsOf(silentMillis),
        ...when !== "" && { values: { when, until, for_seconds: forMillis / 1000 } },
        ...unreadableOf(node, name),
        ...watcher?.valuesInAlarm.counts.get(name) ?? watcher?.lateTopics.counts.get(name) ??
          watcher?.lateDevices.counts.get(name) ?? { covered: 0, late: 0 }
      }))
    }
  }),
  matches: ({ query: { devices = [], except = [], tags = [] } }) =>
    runInSlices(node, function* () {
      const given = { devices: [devices].flat(), except: [except].flat(), tags: [tags].flat() }
      const selects = deviceSelector(given)
      const list = devicesOn(node)
      let count = 0
      for (const device of list.withSensors(list.all())) {
        if (device !== undefined && selects(device.clientId, list.labels.find(device.clientId)?.tags)) count++
        yield 2 + given.devices.length + given.except.length
      }
      return { devices: count }
    }),
  topics: Effect.fnUntraced(function* ({ query }) {
    const watcher = node.extensions.get(WatcherService)
    if (watcher !== undefined) yield* watcher.look(query.state === undefined)
    const isLate = (key: string, at: number) =>
      at < (watcher?.lateTopics.foundAt.get(key) ?? -Infinity) || watcher?.values.isInAlarm(key) === true
    return yield* pageResponse(node, "topics", query, () => ({
      entries: watcher?.topics.all.values() ?? [],
      nameOf: ({ topic }) => nameOfKey(topic) + prefixOfKey(topic).replace("$", "\0"),
      matches: ({ at, event, topic }) =>
        event !== "forgotten" && !isSensorKey(topic) && (query.state === undefined || isLate(topic, at)),
      rowOf: ({ at, reading, topic }) => ({
        topic: nameOfKey(topic),
        ...reading !== undefined && { values: reading.breach?.values ?? null },
        watches: watcher?.topics.covering(topic).map(({ settings }) => settings.name),
        late: isLate(topic, at),
        silent_since: Math.round(node.scheduler.clock.toSystemTime(at))
      })
    }))
  }),
  forget: Effect.fnUntraced(function* ({ payload: { filter } }) {
    if (!validateTopicFilter(filter)) return yield* new Invalid({ message: "filter: expected a topic filter" })
    const forgotten = yield* node.extensions.get(WatcherService)?.forgetTopics(topicSelector([filter])) ??
      Effect.succeed(0)
    if (forgotten === 0) return yield* new NotFound({ message: `no watched topic matches ${filter}` })
    yield* commitChange(node, "watched topics forgotten", { filter, topics: forgotten })
    return { forgotten }
  })
})
