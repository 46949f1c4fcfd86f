// The streams, which keep the history of topics, and the form for one of them.
import { useState } from "preact/hooks"
import type { ListedStream, StreamsList } from "../../manage/streams/api.ts"
import { commonFilter } from "../../manage/streams/fieldTable.ts"
import { commandText, nameFor } from "../format/names.ts"
import { bytesText, spanText } from "../format/numbers.ts"
import { useDraft } from "../forms/basis.tsx"
import { Editor } from "../forms/Editor.tsx"
import { Fields, MoreFields, NameField } from "../forms/Fields.tsx"
import { AddButton, type FormProps, ListOrForm } from "../forms/ListOrForm.tsx"
import { useEntrance } from "../listeners/useEntrance.ts"
import { PartFigures } from "../overview/Figures.tsx"
import { inPath, isOpen, login } from "../state/api.ts"
import { download } from "../state/download.ts"
import { useLive } from "../state/live.ts"
import { addPart } from "../state/parts.ts"
import { go, route } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card, Details } from "../widgets/Card.tsx"
import { Command, ctl } from "../widgets/Copy.tsx"
import { Table } from "../widgets/Table.tsx"
import { NameLink, Time } from "../widgets/Text.tsx"
import { StreamMessages } from "./StreamMessages.tsx"

const t = texts.streams
const c = texts.columns
const usual = ["filters", "max_age", "max_bytes"]

const Streams = () => (
  <ListOrForm kind="streams" form={StreamForm}>
    <List />
  </ListOrForm>
)

const limitsOf = ({ max_age_seconds: age, max_bytes }: ListedStream): string =>
  t.limits(age === null ? undefined : spanText(age), bytesText(max_bytes))

const exportButtons = ({ name }: ListedStream) =>
  login.value?.payloads && ["csv", "jsonl"].map((format) => (
    <button
      key={format}
      onClick={() => download(`api/v1/streams/${inPath(name)}/export?format=${format}&bom=${format === "csv"}`)}
    >
      {t.export(format)}
    </button>
  ))

/** The search takes one filter, so for several it may find further topics. */
const openData = (filters: ReadonlyArray<string>): void =>
  go("topics", undefined, { search: commonFilter(filters) || "#" })

const filterLinks = ({ filters }: ListedStream) =>
  filters.flatMap((
    filter,
    at
  ) => [at > 0 && ", ", <NameLink key={filter} of={filter} open={() => openData([filter])} />])

const List = () => {
  const response = useLive<StreamsList>("streams")
  const streams = response.value?.streams
  const [open, setOpen] = useState<string>()
  return (
    <>
      <Card
        title={texts.parts.streams}
        count={streams?.length}
        command={ctl("streams", "list")}
        tools={<AddButton verb={t.add} />}
      >
        <Table
          stacks
          response={response}
          rows={streams}
          keyOf={(row) => row.name}
          empty={t.none}
          columns={[
            { title: c.name, cell: (row) => <NameLink of={row.name} open={() => openData(row.filters)} /> },
            { title: texts.parts.topics, cell: filterLinks },
            { title: t.keeps, cell: limitsOf },
            { title: t.messages, kind: "number", cell: (row) => row.messages },
            { title: c.size, kind: "number", cell: (row) => bytesText(row.bytes) },
            {
              title: t.oldest,
              kind: "number",
              cell: ({ oldest_at }) => oldest_at === null ? "–" : <Time at={oldest_at} />
            },
            { title: t.readers, kind: "number minor", cell: (row) => row.readers }
          ]}
          actions={(row) => (
            <>
              {login.value?.payloads && <button class="plain" onClick={() => setOpen(row.name)}>{t.messages}</button>}
              {isOpen("config") && (
                <button class="plain" onClick={() => go("streams", row.name)}>{texts.parts.settings}</button>
              )}
              {exportButtons(row)}
            </>
          )}
        />
      </Card>
      {open !== undefined && (
        <Details key={open} name={open} close={() => setOpen(undefined)}>
          <StreamMessages name={open} />
        </Details>
      )}
      {isOpen("load") && <PartFigures kind="stream" of={streams} />}
    </>
  )
}

const StreamForm = ({ name }: FormProps) => {
  const stream = useDraft("streams", name, (entered) => {
    const filters = String(entered["filters"] ?? route.value.parameters.get("filter") ?? "")
    return { name: nameFor(filters), entries: { filters } }
  })
  const entrance = useEntrance()
  const flags = entrance === undefined || entrance.isWebSocket ? [] : entrance.flags
  const reading = (
    <Card title={t.read}>
      <div class="inset">
        <Command text={commandText(["mosquitto_sub", ...flags, "-v", "-t", `$stream/${stream.name}@1h`])} />
      </div>
    </Card>
  )
  return (
    <Editor
      manual="docs/guides/history.md#record-messages-in-a-stream"
      title={name === undefined ? t.new : t.one(name)}
      drafts={[stream]}
      removal={t.remove}
      testers={reading}
    >
      <NameField of={stream} />
      <Fields of={stream} names={usual} examples={{ filters: "sensors/#" }} />
      <MoreFields of={stream} besides={usual} />
    </Editor>
  )
}

addPart("streams", Streams, {
  title: texts.parts.streams,
  place: ["traffic", 3],
  icon: "M3 8l9-4 9 4-9 4zM3 12l9 4 9-4M3 16l9 4 9-4",
  manual: "docs/guides/history.md",
  reads: "streams"
})
