// The queues that removed bridges or message rules have left. The card is hidden while there is none.
import { counted } from "../../base/std/text.ts"
import type { KeptQueue, KeptQueueList } from "../../manage/queues/api.ts"
import { inPath } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Table } from "../widgets/Table.tsx"
import { DeleteAction } from "../widgets/withPreview.tsx"

const t = {
  title: "Kept queues",
  hint: "These messages were waiting when their bridge or message rule was removed. If you add it again with the " +
    "same target, the broker sends them.",
  target: "Former target",
  resume: ({ messages, owner }: KeptQueue) => ({
    verb: "Resume",
    title: `Send ${counted(messages, "message")} to the new target of ${owner}?`,
    effect: "They were meant for another target."
  }),
  discard: (messages: number) => ({
    verb: "Discard",
    title: `Delete ${counted(messages, "message")}?`,
    effect: "You cannot undo this."
  })
} as const

const actionsFor = (queue: KeptQueue) => {
  const path = `queues/kept/${inPath(queue.name)}`
  return (
    <>
      {queue.can_resume && (
        <Action
          words={t.resume(queue)}
          subject={queue.name}
          run={() => change("POST", `${path}/resume`)}
        />
      )}
      <DeleteAction words={t.discard} subject={queue.name} path={path} />
    </>
  )
}

export const KeptQueues = ({ kind }: Partial<Pick<KeptQueue, "kind">>) => {
  const response = useLive<KeptQueueList>("queues/kept")
  const rows = response.value?.queues.filter((one) => one.kind === (kind ?? one.kind)) ?? []
  if (rows.length === 0) return null
  return (
    <Card title={t.title} count={rows.length} command={ctl("queues", "kept")}>
      <p class="note warn">{t.hint}</p>
      <Table
        stacks
        response={response}
        rows={rows}
        keyOf={(row) => row.name}
        columns={[
          { title: texts.columns.name, cell: (row) => row.owner },
          { title: t.target, cell: (row) => row.target || "–" },
          { title: texts.columns.waiting, kind: "number", cell: (row) => row.messages }
        ]}
        actions={actionsFor}
      />
    </Card>
  )
}
