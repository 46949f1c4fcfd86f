// Adds the page of the operator's plugins.
import { inPath } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { route } from "../../../dashboard/state/route.ts"
import { Counts, State } from "../../../dashboard/system/State.tsx"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Paragraph, Text } from "../../../dashboard/widgets/Text.tsx"
import type { ListedPlugin, PluginsList } from "../api.ts"

const t = {
  title: "Plugins",
  none: `There is no plugin. "emqttd plugin new NAME" writes one.`,
  calls: "Calls",
  load: { verb: "Load", title: "Load this plugin?" },
  unload: { verb: "Unload", title: "Unload this plugin?", effect: "Messages and clients then pass without it." }
} as const

const c = texts.columns

const actionFor = ({ name, state }: ListedPlugin) => {
  const order = state === "running" ? "unload" : "load"
  return <Action words={t[order]} subject={name} run={() => change("POST", `plugins/${inPath(name)}/${order}`)} />
}

const Plugins = () => {
  const response = useLive<PluginsList>("plugins")
  return (
    <Card title={t.title} count={response.value?.plugins.length} command={ctl("plugins", "list")}>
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

addPart("plugins", Plugins, {
  title: t.title,
  place: ["setUp", 5],
  icon: "M4 9h4a3 3 0 1 1 4 0h4v3a3 3 0 1 1 0 4v4H4z",
  concern: "plugin",
  manual: "docs/guides/plugins.md"
})
