// The plugins of the operator.
import type { ListedPlugin, PluginsList } from "../../manage/plugins/api.ts"
import { inPath } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { route } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Table } from "../widgets/Table.tsx"
import { Paragraph, Text } from "../widgets/Text.tsx"
import { Counts, State } from "./State.tsx"

const t = texts.plugins
const c = texts.columns

const actionFor = ({ name, state }: ListedPlugin) => {
  const order = state === "running" ? "unload" : "load"
  return <Action words={t[order]} subject={name} run={() => change("POST", `plugins/${inPath(name)}/${order}`)} />
}

export const Plugins = () => {
  const response = useLive<PluginsList>("plugins")
  return (
    <Card title={texts.parts.plugins} count={response.value?.plugins.length} command={ctl("plugins", "list")}>
      <Table
        stacks
        response={response}
        rows={response.value?.plugins}
        keyOf={(row) => row.name}
        current={route.value.subject}
        empty={t.none}
        columns={[
          {
            title: c.name,
            cell: (row) => (
              <>
                <Text of={`${row.name} ${row.version}`} />
                <Paragraph class="quiet" of={row.description} />
              </>
            )
          },
          { title: c.state, cell: (row) => <State {...row} /> },
          { title: texts.parts.topics, kind: "minor", cell: (row) => row.topics.join(", ") },
          { title: t.calls, kind: "number minor", cell: (row) => <Counts of={row.results} /> }
        ]}
        actions={actionFor}
      />
    </Card>
  )
}
