// The topic tree and the retained messages, with the values of the open topic beside them.
import { useState } from "preact/hooks"
import { login } from "../state/api.ts"
import { route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card, Details } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Search, Switch } from "../widgets/Form.tsx"
import { Retained } from "./Retained.tsx"
import { Tree } from "./Tree.tsx"
import { Values } from "./Values.tsx"

const t = texts.topics

export const Topics = () => {
  const { subject } = useShared(route)
  const [isTree, setTree] = useState(true)
  const [search, setSearch] = useState("")
  const [filter, setFilter] = useState("")
  return (
    <div class="split">
      <Card
        title={texts.parts.topics}
        command={isTree
          ? ctl("topics", "tree", ...search ? [`--search=${search}`] : [])
          : ctl("retained", "list", "--", filter || "#")}
        tools={<Switch options={[[true, t.tree], [false, t.retained]]} chosen={isTree} choose={setTree} />}
      >
        {isTree
          ? <Search key="tree" label={t.search} initial={search} onSearch={setSearch} />
          : <Search key="retained" label={t.filter} initial={filter} onSearch={setFilter} />}
        {isTree ? <Tree search={search} current={subject} /> : <Retained filter={filter || "#"} current={subject} />}
      </Card>
      {subject !== undefined && (
        <Details key={subject} name={subject}>
          {login.value?.payloads ? <Values topic={subject} /> : <p class="note">{t.noPayloads}</p>}
        </Details>
      )}
    </div>
  )
}
