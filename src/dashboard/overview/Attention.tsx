// Lists what needs attention. Each line links to a row with the details. The list is hidden if it is empty.
import { useState } from "preact/hooks"
import type { Attention as AttentionResponse, Concern } from "../../manage/overview/api.ts"
import { useLive } from "../state/live.ts"
import type { PartName } from "../state/parts.ts"
import { go } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Badge } from "../widgets/notices.tsx"
import { NameLink, Paragraph, Time } from "../widgets/Text.tsx"

const t = texts.attention
const shownAtFirst = 6

const partOfKind: Readonly<Record<Concern["kind"], PartName>> = {
  store: "log",
  limit: "settings",
  member: "cluster",
  settings: "changes",
  bridge: "bridges",
  message_rule: "rules",
  plugin: "plugins",
  certificate: "settings",
  dropped: "log",
  queue: "clients",
  reconnecting: "clients",
  refused: "clients"
}

/** True if a part of the broker does not work. The other concerns are about clients, or warn of future problems. */
export const isError = ({ kind }: Concern): boolean =>
  ["store", "limit", "member", "bridge", "message_rule", "plugin"].includes(kind)

export const openConcern = ({ client_id, kind, subject }: Concern): void =>
  go(partOfKind[kind], partOfKind[kind] === "log" ? kind : (kind === "refused" && subject) || (client_id ?? subject))

export const Attention = () => {
  const concerns = useLive<AttentionResponse>("attention").value?.concerns
  const [showsAll, setShowsAll] = useState(false)
  if (concerns === undefined || concerns.length === 0) return null
  const more = concerns.length > shownAtFirst && (
    <button
      aria-expanded={showsAll}
      onClick={() => setShowsAll(!showsAll)}
    >
      {showsAll ? t.fewer : t.all}
    </button>
  )
  return (
    <Card title={t.title} count={concerns.length} command={ctl("attention")} tools={more}>
      <ul class="concerns">
        {concerns.slice(0, showsAll ? undefined : shownAtFirst).map((concern, index) => (
          <li key={concern.kind === "certificate" ? index : `${concern.kind} ${concern.subject}`}>
            <Badge tone={isError(concern) ? "bad" : "warn"}>{t.kinds[concern.kind]}</Badge>
            <NameLink
              of={concern.subject || t.unknown}
              open={() =>
                openConcern(concern)}
            />
            <Paragraph of={concern.message} most={480} />
            {concern.since !== null && (
              <span class="quiet">
                {t.since} <Time at={concern.since} />
              </span>
            )}
          </li>
        ))}
      </ul>
    </Card>
  )
}
