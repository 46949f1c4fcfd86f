// The form for one watch. It says what the watch matches before the user saves it.
import type { ComponentChildren } from "preact"
import { useEffect, useState } from "preact/hooks"
import { nameFor } from "../../../dashboard/format/names.ts"
import { counted } from "../../../dashboard/format/numbers.ts"
import { listIn, type OpenDraft, useDraft } from "../../../dashboard/forms/basis.tsx"
import type { Draft } from "../../../dashboard/forms/draft.ts"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { FieldRow, Fields, MoreFields, NameField } from "../../../dashboard/forms/Fields.tsx"
import { type FormProps, ListOrForm } from "../../../dashboard/forms/ListOrForm.tsx"
import { ask, messageOf, withQuery } from "../../../dashboard/state/api.ts"
import { route } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Paragraph } from "../../../dashboard/widgets/Text.tsx"
import { presetTopics } from "../settings/presetTopics.ts"
import type { WatchMatches } from "../watches/api.ts"

const t = {
  new: "New watch",
  one: (name: string) => `Watch ${name}`,
  remove: { verb: "Remove", title: "Remove this watch?", effect: "Its alerts end." },
  matches: "Matches now",
  noDevice: "No device. Check the client IDs and tags.",
  star: (filter: string) => `${filter}: * is no wildcard in a topic. Use + for one level, or # for all further levels.`,
  tooLong: "The list of watches shows the count after you save.",
  retained: (filter: string, count: number) =>
    `${filter}: ${counted(count, "retained topic")}. Other topics count from their next message.`
}

interface Line {
  readonly text: string
  readonly isWarning: boolean
}

/** Proxies refuse much longer addresses. */
const longestQuery = 6_000
const maxCountedFilters = 10

const countMatches = async (watch: OpenDraft): Promise<ReadonlyArray<Line>> => {
  const topics = listIn(watch, "topics")
  const query = new URLSearchParams(
    ["devices", "tags", "except"].flatMap((key) => listIn(watch, key).map((one) => [key, one]))
  )
  if (String(query).length > longestQuery || topics.length > maxCountedFilters) {
    return [{ text: t.tooLong, isWarning: false }]
  }
  if (query.has("devices") || query.has("tags")) {
    const { devices, missing = [] } = await ask<WatchMatches>(`watches/matches?${query}`)
    return [
      { text: devices === 0 ? t.noDevice : counted(devices, "device"), isWarning: devices === 0 },
      ...missing.map(({ node }) => ({ text: texts.page.missing([node]), isWarning: true }))
    ]
  }
  return Promise.all(topics.map(async (filter) => {
    const { total } = await ask<{ readonly total: number }>(withQuery("retained", { filter, limit: 0 }))
    return {
      text: total === 0 && filter.includes("*") ? t.star(filter) : t.retained(filter, total),
      isWarning: total === 0
    }
  }))
}

const Matches = ({ of }: { readonly of: OpenDraft }) => {
  const [lines, setLines] = useState<ReadonlyArray<Line>>([])
  useEffect(() => {
    let isWanted = true
    const count = async () => {
      const found = await countMatches(of).catch((error) => [{ text: messageOf(error), isWarning: true }])
      if (isWanted) setLines(found)
    }
    const timer = setTimeout(count, 350)
    return () => {
      isWanted = false
      clearTimeout(timer)
    }
  }, ["devices", "tags", "topics", "except"].map(of.text))
  return (
    <FieldRow label={t.matches}>
      {({ id }) => (
        <output id={id} class="matches">
          {lines.length === 0 && <p class="note">–</p>}
          {lines.map(({ isWarning, text }) => (
            <Paragraph key={text} class={isWarning ? "note warn" : "note"} of={text} />
          ))}
        </output>
      )}
    </FieldRow>
  )
}

const propose = (entered: Draft["entries"]): Draft["entries"] => {
  const { parameters } = route.value
  if (parameters.get("watch") === "devices") return { devices: parameters.get("devices") ?? "", offline_for: "5m" }
  if (parameters.get("watch") === "values") {
    return { topics: parameters.get("topics") ?? "", when: parameters.get("when") ?? "", for: "5m" }
  }
  const preset = entered["preset"] ?? (parameters.get("watch") === "gateway" ? "zigbee2mqtt" : "")
  const topics = Object.entries(presetTopics).find(([name]) => name === preset)?.[1]
  if (topics !== undefined) return { preset, topics, offline_for: "5m" }
  return stateKeys.some((key) => entered[key]) ? { offline_for: "5m" } : { no_message_for: "2h" }
}

const stateKeys = ["online_payload", "offline_payload", "online_when", "offline_when"]
const valueKeys = ["when", "for", "until"]
const examples = { devices: "meter-*", topics: "sensors/+", when: "payload.temp > 8", until: "payload.temp < 7" }

/** The fields at the top of the form, and those that do not apply. The rest is under "More". */
const layoutOf = (kind: string | null, watch: OpenDraft) => {
  const ofTopics = ["preset", ...stateKeys, "time_field"]
  if (kind === "values") {
    const foreign = [...ofTopics, "devices", "tags", "offline_for", "no_message_for"]
    return { selection: ["topics"], alerting: [...valueKeys, "severity"], foreign }
  }
  const hasDevices = kind === "devices" || watch.text("preset") !== "none" || watch.text("offline_for") !== "never" ||
    watch.isEntered("offline_for") || stateKeys.some((key) => watch.text(key) !== "")
  const alerting = [...hasDevices ? ["offline_for"] : [], "no_message_for", "severity"]
  return kind === "devices"
    ? { selection: ["devices", "tags"], alerting, foreign: [...ofTopics, ...valueKeys, "topics", "max_topics"] }
    : { selection: ["preset", "topics"], alerting, foreign: [...valueKeys, "devices", "tags", "offline_for"] }
}

const WatchForm = ({ name }: FormProps) => {
  const watch = useDraft("watches", name, (entered) => {
    const entries = propose(entered)
    const { devices, tags, topics } = { ...entries, ...entered }
    return { name: nameFor(String(entries["preset"] || topics || tags || devices || "watch")), entries }
  })
  const { alerting, foreign, selection } = layoutOf(route.value.parameters.get("watch"), watch)
  return (
    <Editor
      manual="docs/reference/devices.md#watches"
      title={name === undefined ? t.new : t.one(name)}
      drafts={[watch]}
      removal={t.remove}
    >
      <Fields of={watch} names={selection} examples={examples} />
      <Matches of={watch} />
      <Fields of={watch} names={alerting} examples={examples} />
      <NameField of={watch} />
      <MoreFields of={watch} besides={[...selection, ...alerting, ...foreign]} />
    </Editor>
  )
}

/** Shows the form of a watch in place of the page, if the address says so. */
export const OrWatchForm = ({ children }: { readonly children: ComponentChildren }) =>
  useShared(route).parameters.has("watch")
    ? <ListOrForm kind="watches" form={WatchForm}>{children}</ListOrForm>
    : <>{children}</>
