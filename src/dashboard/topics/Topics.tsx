// The topic tree and the retained messages, with the values of the open topic beside them. The chart stands above.
import { useLayoutEffect, useState } from "preact/hooks"
import type { StreamsList } from "../../manage/streams/api.ts"
import { login } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card, Details } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Search, Switch } from "../widgets/Form.tsx"
import { Alert } from "../widgets/notices.tsx"
import { onDemand } from "../widgets/onDemand.tsx"
import { chartedFields, openTopic } from "./address.ts"
import { choiceOf, Retained } from "./Retained.tsx"
import { TopicPanel } from "./TopicPanel.tsx"
import { Tree } from "./Tree.tsx"

const ChartCard = onDemand(async () => (await import("./chart/ChartCard.tsx")).ChartCard)

const t = texts.topics

export const Topics = () => {
  const { subject } = useShared(route)
  const { error, value } = useLive<StreamsList>("streams")
  const streams = error === undefined ? value?.streams : []
  const fields = chartedFields()
  const noPayloads = login.value?.payloads
    ? undefined
    : <p class="note">{login.value?.tenant ? t.noPayloadsOfTenant : t.noPayloads}</p>
  return (
    <>
      <Alert of={error} />
      {fields.length > 0 && (noPayloads ?? (streams && <ChartCard fields={fields} streams={streams} />))}
      <div class="split">
        <TopicList current={subject} />
        {subject !== undefined && (
          <Details key={subject} name={subject} close={() => openTopic(undefined)}>
            {noPayloads ?? <TopicPanel topic={subject} streams={streams} />}
          </Details>
        )}
      </div>
    </>
  )
}

const TopicList = ({ current }: { readonly current: string | undefined }) => {
  const [isTree, setTree] = useState(true)
  // A link may bring a search. It stays when the address changes for an open topic or a chart.
  const linked = useShared(route).parameters.get("search")
  const [search, setSearch] = useState(linked ?? "")
  const [links, setLinks] = useState(0)
  useLayoutEffect(() => {
    if (linked === null || linked === search) return
    setSearch(linked)
    setLinks(links + 1)
  }, [linked])
  const choice = choiceOf(search)
  return (
    <Card
      title={texts.parts.topics}
      command={isTree
        ? ctl("topics", "tree", ...search ? [`--search=${search}`, "--loose"] : [])
        : ctl("retained", "list", ..."filter" in choice ? ["--", choice.filter] : [`--search=${search}`])}
      tools={<Switch options={[[true, t.tree], [false, t.retained]]} chosen={isTree} choose={setTree} />}
    >
      <Search key={links} label={t.search} initial={search} onSearch={setSearch} />
      {isTree ? <Tree search={search} current={current} /> : <Retained search={search} current={current} />}
    </Card>
  )
}
