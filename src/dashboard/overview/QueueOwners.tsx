// Lists for whom the most data waits, with their quotas. The list is hidden if nothing waits.
import type { QueueOwners as QueueOwnersResponse } from "../../manage/owners/api.ts"
import { bytesText } from "../format/numbers.ts"
import { useInUse } from "../state/inUse.ts"
import { useLive } from "../state/live.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Badge } from "../widgets/notices.tsx"
import { Table } from "../widgets/Table.tsx"
import { overviewTexts } from "./texts.ts"

const t = overviewTexts.owners
const nearlyFull = 0.8

export const QueueOwners = () => {
  const response = useLive<QueueOwnersResponse>("owners/queued")
  const owners = response.value?.owners ?? []
  const hasQuota = owners.some(({ quota_bytes }) => quota_bytes !== null)
  const isCluster = useInUse("cluster")
  return owners.length === 0 ? null : (
    <Card title={t.title} command={ctl("owners", "--sort", "queued_bytes")}>
      <Table
        stacks
        response={response}
        rows={owners}
        keyOf={(row) => row.owner}
        columns={[
          { title: t.owner, cell: (row) => row.owner || t.broker },
          { title: t.queued, kind: "number", cell: (row) => bytesText(row.queued_bytes) },
          hasQuota && {
            title: isCluster ? t.quotaPerNode : t.quota,
            kind: "number",
            cell: (row) => row.quota_bytes === null ? t.noQuota : bytesText(row.quota_bytes)
          },
          hasQuota && {
            title: t.used,
            kind: "number",
            cell: ({ quota_bytes, quota_used: used }) =>
              quota_bytes === null
                ? "–"
                : <Badge tone={used < nearlyFull ? "good" : "warn"}>{`${Math.round(100 * used)} %`}</Badge>
          }
        ]}
      />
    </Card>
  )
}
