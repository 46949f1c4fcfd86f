// The nodes of the broker. Without a cluster, only the search of the settings leads here.
import type { ClusterMember, ClusterStatus } from "../../manage/cluster/api.ts"
import { replicaText } from "../../manage/cluster/replicaText.ts"
import type { JointStatus } from "../../manage/node/api.ts"
import { bytesText, spanText } from "../format/numbers.ts"
import { isInUse, optionalFeatures, settingsBelow } from "../state/inUse.ts"
import { useLive } from "../state/live.ts"
import { addPart } from "../state/parts.ts"
import { go, route } from "../state/route.ts"
import { State } from "../system/State.tsx"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Command, ctl } from "../widgets/Copy.tsx"
import { circle } from "../widgets/Icon.tsx"
import { Badge } from "../widgets/notices.tsx"
import { Table } from "../widgets/Table.tsx"
import { Paragraph } from "../widgets/Text.tsx"

const t = texts.cluster
const c = texts.columns

const Cluster = () => (
  <>
    <Nodes />
    <Card title={t.add}>
      {/* An invitation gives all rights in the cluster, so the HTTP API makes none. */}
      <div class="invite">
        <p class="quiet">{t.invite}</p>
        <Command text={ctl("cluster", "invite")} />
      </div>
    </Card>
  </>
)

const hasReplica = ({ replica }: ClusterMember) => replica !== undefined && replica.state !== "off"

const Recovery = ({ member }: { readonly member: ClusterMember }) => {
  const waiting = member.status === "dead" ? member.replica?.waiting : undefined
  return waiting === undefined ? null : (
    <div class="invite">
      <p>{t.recover(member.name, waiting.sessions, waiting.messages, replicaText(member))}</p>
      <Command text={ctl("cluster", "remove", member.name)} />
    </div>
  )
}

const Nodes = () => {
  const response = useLive<JointStatus>("status")
  const { status: code, value: cluster } = useLive<ClusterStatus>("cluster")
  const nodes = response.value && (response.value.nodes ?? [response.value])
  const rows = (cluster?.members.map(({ name }) => name) ?? nodes?.map(({ node }) => node))?.map((name) => ({
    name,
    member: cluster?.members.find((one) => one.name === name),
    status: nodes?.find(({ node }) => node === name)
  }))
  return (
    <Card title={t.nodes} count={rows?.length} command={cluster ? ctl("cluster", "status") : ctl("status")}>
      {cluster?.majority === false && <p class="note bad">{t.noMajority}</p>}
      {cluster?.unreachable.map(({ address, reason }) => (
        <Paragraph key={address} class="note warn" of={t.unreachable(address, reason)} />
      ))}
      {cluster?.members.map((member) => <Recovery key={member.name} member={member} />)}
      <Table
        stacks
        response={response}
        rows={rows}
        keyOf={(row) => row.name}
        current={route.value.subject}
        columns={[
          { title: c.name, cell: (row) => row.name },
          {
            title: c.state,
            cell: ({ member }) =>
              member
                ? <State state={member.status} reason={member.link_fault} since={member.since} />
                : <State state="running" />
          },
          cluster?.members.some(hasReplica) === true && {
            title: t.replica,
            cell: ({ member }) =>
              member && hasReplica(member) && (
                <Badge tone={member.replica?.state === "current" ? "good" : "warn"}>{replicaText(member)}</Badge>
              )
          },
          {
            title: t.version,
            kind: "minor",
            cell: ({ status }) => status && `${status.version} · ${status.runtime}`
          },
          nodes?.some(({ store }) => store.standby !== undefined) === true &&
          { title: t.standby, kind: "minor", cell: ({ status }) => status?.store.standby },
          { title: texts.parts.clients, kind: "number", cell: ({ status }) => status?.connections },
          cluster !== undefined &&
          { title: c.waiting, kind: "number minor", cell: ({ member }) => member?.owed_messages },
          {
            title: t.memory,
            kind: "number minor",
            cell: ({ status }) => status && bytesText(status.memory.resident_bytes)
          },
          { title: t.uptime, kind: "number minor", cell: ({ status }) => status && spanText(status.uptime_seconds) }
        ]}
      />
      {code === 409 && (
        <footer>
          <span>{t.alone}</span>
        </footer>
      )}
    </Card>
  )
}

addPart("cluster", Cluster, {
  title: texts.parts.cluster,
  place: ["system", 1],
  icon: `${circle(12, 6, 3)}${circle(5, 18, 3)}${circle(19, 18, 3)}M10.5 9l-4 6M13.5 9l4 6M8 18h8`,
  concern: "member",
  manual: "docs/operate/cluster.md",
  isListed: () => isInUse("cluster")
})

optionalFeatures.add({
  name: "cluster",
  signs: [settingsBelow("cluster"), { path: "status", isIn: ({ nodes }: JointStatus) => nodes !== undefined }],
  settings: /^cluster\.|^node\.(?:name|workers?)$/,
  alertKinds:
    /^(?:cluster|member|forward|outbox|replica)_|_differ$|^(?:link_refused|session_replaced|store_adopted|watch_incomplete)$/,
  link: { words: /cluster|\bnodes?$/i, text: t.add, open: () => go("cluster") }
}, 20)
