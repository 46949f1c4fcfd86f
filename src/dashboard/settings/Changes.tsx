// The audit log and the revisions of the stored settings, the latest first, and the revision that each node has.
import type { Config, ConfigExport, ConfigHistory, RevisionEntry } from "../../manage/config/api.ts"
import { Differences } from "../forms/Differences.tsx"
import { saveChange } from "../forms/saveChange.tsx"
import { ask, mayChange } from "../state/api.ts"
import { useInUse } from "../state/inUse.ts"
import { useLive } from "../state/live.ts"
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { circle } from "../widgets/Icon.tsx"
import { Alert, Badge, showError } from "../widgets/notices.tsx"
import { save } from "../widgets/Payload.tsx"
import { Table } from "../widgets/Table.tsx"
import { Paragraph, Text, Time } from "../widgets/Text.tsx"
import { AuditLog } from "./AuditLog.tsx"

const t = texts.changes
const c = texts.columns

const exportToml = () => ask<ConfigExport>("config/export").then(({ toml }) => save("stored.toml", toml), showError)

const restore = ({ id, revision }: RevisionEntry) =>
  saveChange({ restore: id }, { asks: { words: t.restore, subject: t.revision(revision) } }).catch(showError)

const undo = ({ id, revision }: RevisionEntry) =>
  saveChange({ undo: id }, { asks: { words: t.undo, subject: t.revision(revision) }, undone: revision }).catch(
    showError
  )

const Changes = () => {
  const response = useLive<Config>("config")
  const { error, value } = useLive<ConfigHistory>("config/history")
  const config = response.value
  const isCluster = useInUse("cluster")
  return (
    <>
      <AuditLog />
      <Card title={isCluster ? t.nodes : t.inForce}>
        {config?.read_only_because && <Paragraph class="note" of={config.read_only_because} />}
        <Table
          stacks
          response={response}
          rows={config?.nodes}
          keyOf={(row) => row.node}
          columns={[
            isCluster && { title: c.node, cell: (row) => row.node },
            {
              title: c.state,
              cell: ({ faults, need_restart, revision }) => (
                <>
                  {revision === config?.revision && faults.length === 0
                    ? <Badge tone="good">{t.upToDate}</Badge>
                    : <Badge tone="bad">{t.behind}</Badge>}
                  {[...faults, ...need_restart.length > 0 ? [texts.outcome.needRestart(need_restart)] : []].map((
                    line
                  ) => <Paragraph key={line} class="quiet" of={line} />)}
                </>
              )
            },
            { title: t.number, kind: "number", cell: (row) => row.revision }
          ]}
        />
      </Card>
      <Card
        title={t.title}
        count={value?.revisions.length}
        command={ctl("config", "history")}
        tools={<button onClick={exportToml}>{t.export}</button>}
      >
        <Alert of={error} />
        {value?.revisions.length === 0 && <p class="empty">{t.none}</p>}
        <ol class="revisions" aria-busy={value === undefined && error === undefined}>
          {value?.revisions.map((entry) => (
            <li key={entry.id}>
              <div class="row">
                <b>{t.revision(entry.revision)}</b>
                {entry.state !== "earlier" && (
                  <Badge tone={entry.state === "lost" ? "warn" : "good"}>{t.states[entry.state]}</Badge>
                )}
                <span class="quiet">
                  <Time at={entry.time} />{" "}
                  <Text of={isCluster ? t.byOn(entry.author, entry.node) : t.by(entry.author)} />
                </span>
                {mayChange() && config?.writable && (
                  <div class="buttons">
                    {entry.state !== "lost" && entry.difference.length > 0 && (
                      <button onClick={() => undo(entry)}>{t.undo.verb}</button>
                    )}
                    {entry.state !== "current" && <button onClick={() => restore(entry)}>{t.restore.verb}</button>}
                  </div>
                )}
              </div>
              <Differences of={entry.difference} />
            </li>
          ))}
        </ol>
      </Card>
    </>
  )
}

addPart("changes", Changes, {
  title: texts.parts.changes,
  place: ["system", 3],
  icon: `${circle(12, 12, 9)}M12 7v5l3 2`,
  concern: "settings",
  manual: "docs/operate/configure.md#undo-a-change"
})
