// Lists the active alerts, the most severe first. The alerts of one kind are one row, which opens.
// The rows that leave health ok are folded away.
import type { ComponentChildren } from "preact"
import { useState } from "preact/hooks"
import { sumOf } from "../../../base/std/collections.ts"
import { withLocalTimes } from "../../../dashboard/format/numbers.ts"
import type { ManualSection } from "../../../dashboard/manualSections.ts"
import { alertLinks } from "../../../dashboard/slots.ts"
import { isOpen } from "../../../dashboard/state/api.ts"
import { change } from "../../../dashboard/state/live.ts"
import { type Part, partAbout } from "../../../dashboard/state/parts.ts"
import { go } from "../../../dashboard/state/route.ts"
import { clientText, tenantFlag } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { HelpLink } from "../../../dashboard/widgets/HelpLink.tsx"
import { Alert, Badge, type Tone } from "../../../dashboard/widgets/notices.tsx"
import { MissingNodes } from "../../../dashboard/widgets/Table.tsx"
import { ClientLink, TenantTag } from "../../../dashboard/widgets/Tenant.tsx"
import { Name, Paragraph, Text, Time } from "../../../dashboard/widgets/Text.tsx"
import type { Severity } from "../../../metrics/AlertKind.ts"
import type { AlertRow } from "../../../metrics/AlertRow.ts"
import { Silence, useKinds } from "./Silences.tsx"
import { alertTexts as t } from "./texts.ts"
import { type ActiveAlert, isQuiet, useActiveAlerts } from "./useActiveAlerts.ts"

type Group = readonly [ActiveAlert, ...Array<ActiveAlert>]

const tones: Readonly<Record<Severity, Tone>> = { info: "idle", warning: "warn", error: "bad", critical: "bad" }

export const SeverityBadge = ({ of }: { readonly of: AlertRow }) => (
  <Badge tone={isQuiet(of) ? "idle" : tones[of.severity]}>{of.severity}</Badge>
)

const keyOf = ({ kind, silenced }: ActiveAlert): string => `${kind} ${silenced}`

/** Counts change all the time, so a row is in the order of its starts. Then no button moves under the pointer. */
const groupsOf = (alerts: ReadonlyArray<ActiveAlert>): ReadonlyArray<Group> =>
  [...new Set(alerts.map(keyOf))].flatMap((key) => {
    const [first, ...rest] = alerts.filter((one) => keyOf(one) === key)
      .sort((one, other) => one.started_at - other.started_at || one.id.localeCompare(other.id))
    return first === undefined ? [] : [[first, ...rest]]
  })

interface Props {
  readonly isOnOverview?: boolean
  readonly tenant?: string | undefined
  readonly tools?: ComponentChildren
}

/** The overview has no card while no alert is active. */
export const ActiveAlerts = ({ isOnOverview = false, tenant, tools }: Props) => {
  const { alerts, error, missing, status, unlisted } = useActiveAlerts(tenant)
  const kinds = useKinds(Boolean(alerts?.length))
  if (isOnOverview && !alerts?.length) return null
  const quiet = alerts?.filter(isQuiet) ?? []
  const loud = alerts?.filter((one) => !isQuiet(one)) ?? []
  const list = (some: ReadonlyArray<ActiveAlert>) => (
    <ul class="alerts">
      {groupsOf(some).map((group) => {
        const concern = kinds.find(({ name }) => name === group[0].kind)?.concern
        return (
          <Row
            key={keyOf(group[0])}
            of={group}
            part={concern && partAbout(concern)}
            namesNodes={(status?.nodes?.length ?? 1) > 1}
          />
        )
      })}
    </ul>
  )
  return (
    <Card
      title={t.active}
      count={loud.length || undefined}
      command={ctl("alerts", "list", ...tenantFlag(tenant))}
      tools={isOnOverview ? <button class="plain" onClick={() => go("alerts")}>{t.all}</button> : tools}
    >
      <Alert of={error} />
      <MissingNodes of={missing} />
      {alerts === undefined && error === undefined && <p class="empty" aria-busy>{texts.page.loading}</p>}
      {alerts?.length === 0 && <p class="empty">{t.none}</p>}
      {loud.length > 0 && list(loud)}
      {quiet.length > 0 && (
        <details class="more">
          <summary>{t.quiet(quiet.length)}</summary>
          {list(quiet)}
        </details>
      )}
      {unlisted > 0 && <footer>{t.unlisted(unlisted)}</footer>}
    </Card>
  )
}

interface RowProps {
  readonly of: Group
  readonly part: Part | undefined
  readonly namesNodes: boolean
}

/** A closed row names this many of its subjects. */
const namedSubjects = 3

const Row = ({ namesNodes, of: group, part }: RowProps) => {
  const [isExpanded, setExpanded] = useState(false)
  const [first] = group
  const isSingle = group.length === 1
  const subjects = [
    ...new Set(group.map(({ affected, outage, subject }) => (!outage && affected?.[0]?.name) || subject))
  ]
  // Devices fail for different causes.
  const advisesEach = group.some(({ advice }) => advice !== first.advice)
  return (
    <li>
      <h3 class="row">
        <SeverityBadge of={first} />
        <Text of={first.title} />
        {first.silenced && <span class="count">{t.silenced}</span>}
      </h3>
      {isSingle ? <One of={first} namesNodes={namesNodes} /> : (
        <>
          <div class="row">
            <button class="link opener" aria-expanded={isExpanded} onClick={() => setExpanded(!isExpanded)}>
              {t.several(group.length)}
            </button>
            <span>
              {subjects.slice(0, namedSubjects).flatMap((one, at) => [at > 0 && ", ", <Name key={one} of={one} />])}
              {subjects.length > namedSubjects && ", …"}
            </span>
            <Extent of={group} />
          </div>
          {!isExpanded && <Paragraph of={`${first.subject}: ${withLocalTimes(first.message)}`} most={480} />}
        </>
      )}
      {!isSingle && isExpanded && (
        <ul class="scroll" tabIndex={0} aria-label={first.title}>
          {group.map((one) => (
            <li key={one.id}>
              <One of={one} namesNodes={namesNodes} />
              {advisesEach && <Advice of={one} />}
              <div class="row tools">
                <Actions of={[one]} />
              </div>
            </li>
          ))}
        </ul>
      )}
      {!advisesEach && <Advice of={first} />}
      <div class="row tools">
        <Actions of={group} />
        {part && <button class="plain" onClick={() => go(part)}>{part.title}</button>}
        <HelpLink to={first.manual as ManualSection} />
      </div>
    </li>
  )
}

const Advice = ({ of }: { readonly of: AlertRow }) => (
  <p class="quiet">
    <b>{t.advice}</b> <Text of={of.advice} most={1_000} />
  </p>
)

/** The subject, and a link to the events of the client. */
export const Subject = ({ of: { client_id, subject, tenant } }: { readonly of: AlertRow }) => (
  <>
    {subject !== client_id && subject !== clientText({ id: client_id ?? "", tenant }) && (
      <b>
        <Name of={subject} />
      </b>
    )}
    {client_id && <ClientLink id={client_id} tenant={tenant} />}
    {client_id && <TenantTag tenant={tenant} />}
  </>
)

const One = ({ namesNodes, of }: { readonly of: ActiveAlert; readonly namesNodes: boolean }) => (
  <>
    <div class="row">
      <Subject of={of} />
      {namesNodes && of.subject !== of.node && (
        <span class="quiet">
          {t.on} <Text of={[of.node, ...of.also_on ?? []].join(", ")} most={120} />
        </span>
      )}
      <Extent of={[of]} />
    </div>
    <Paragraph of={withLocalTimes(of.message)} most={1_000} />
  </>
)

/** Beside the number of alerts, a second number has to say what it counts. */
const countText = (group: Group): string | undefined => {
  const count = sumOf(group, (one) => one.count)
  if (count <= group.length) return undefined
  if (group[0].affected !== undefined) return t.affected(count)
  if (group.length === 1) return t.count(count)
  return group[0].needs_acknowledgement ? t.losses(count) : undefined
}

/** The count and the time span. Only a loss has a last event; other alerts last until now. */
const Extent = ({ of: group }: { readonly of: Group }) => {
  const [{ needs_acknowledgement: isLoss, started_at }] = group
  const count = countText(group)
  const lastAt = Math.max(...group.map((one) => one.last_at))
  return (
    <span class="quiet extent">
      {count && `${count} · `}
      {!isLoss && started_at > 0 && `${texts.page.since} `}
      {started_at > 0 && <Time at={started_at} />}
      {isLoss && lastAt - started_at >= 1_000 && [" – ", <Time key="last" at={lastAt} />]}
    </span>
  )
}

/** An acknowledgement has the counts of the moment of the click, so it covers no later loss. */
const Actions = ({ of: group }: { readonly of: Group }) => {
  const [{ kind, message, needs_acknowledgement, silenced, subject, title }] = group
  const isSingle = group.length === 1
  return (
    <>
      {needs_acknowledgement && isOpen("alerts/acknowledge", "POST") && (
        <Action
          words={isSingle ? t.acknowledge : t.acknowledgeAll(group.length)}
          subject={isSingle ? `${subject}: ${withLocalTimes(message)}` : title}
          run={() => change("POST", "alerts/acknowledge", { alerts: group.map(({ count, id }) => ({ id, count })) })}
        />
      )}
      {!silenced && isOpen("alerts/silences", "POST") && (
        <Silence kind={kind} subject={isSingle ? subject : undefined} />
      )}
      {alertLinks.fills.map((Link, index) => <Link key={index} of={group} />)}
    </>
  )
}
