// Shows and asks for the tenant of a row. None of this appears on a broker without tenants, or for a tenant's login.
import { useEffect, useId, useLayoutEffect, useState } from "preact/hooks"
import { tenantSearch } from "../slots.ts"
import { isOpen } from "../state/api.ts"
import { useInUse } from "../state/inUse.ts"
import { route, setFilters } from "../state/route.ts"
import { type ClientName, goToClient } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { plainText } from "./Form.tsx"
import { showError } from "./notices.tsx"
import type { Column } from "./Table.tsx"
import { Name, NameLink } from "./Text.tsx"

const t = texts.tenant

interface OfTenant {
  readonly tenant?: string | undefined
}

/** The column is "minor" where each name begins with its tenant. */
export const tenantColumn = <Row extends OfTenant>(
  rows: ReadonlyArray<Row> = [],
  kind?: "minor"
): Column<Row> | false =>
  isOpen("tenants") && rows.some(({ tenant }) => tenant !== undefined) &&
  { title: t.label, ...kind && { kind }, cell: ({ tenant }) => <Name of={tenant ?? "–"} /> }

export const TenantTag = ({ tenant }: OfTenant) =>
  tenant === undefined || !isOpen("tenants") ? null : (
    <span class="count">
      {t.tag} <Name of={tenant} />
    </span>
  )

export const ClientLink = (client: ClientName) => <NameLink of={client.id} open={() => goToClient(client)} />

interface InputProps {
  readonly id?: string
  readonly initial: string | undefined
  readonly placeholder: string
  readonly choose?: (name: string) => void
  readonly onText?: (text: string) => void
}

/** There may be thousands of tenants, so the broker suggests some for what is typed. */
const TenantInput = ({ choose, initial = "", onText, ...rest }: InputProps) => {
  const list = useId()
  const [text, setText] = useState(initial)
  const [names, setNames] = useState<ReadonlyArray<string>>([])
  const [isUsed, setUsed] = useState(false)
  useLayoutEffect(() => setText(initial), [initial])
  useEffect(() => {
    if (!isUsed) return
    let isWanted = true
    const suggest = (found: ReadonlyArray<string>) => {
      if (!isWanted) return
      setNames(found)
      if (text === "" || found.includes(text)) choose?.(text)
    }
    const timer = setTimeout(() => tenantSearch.fills[0]?.(text).then(suggest, showError), 150)
    return () => {
      isWanted = false
      clearTimeout(timer)
    }
  }, [text, isUsed])
  return (
    <>
      <input
        {...plainText}
        {...rest}
        name="tenant"
        aria-label={t.label}
        list={list}
        value={text}
        onFocus={() => setUsed(true)}
        onInput={({ currentTarget: { value } }) => {
          setText(value)
          onText?.(value)
        }}
        onChange={(event) => choose?.(event.currentTarget.value)}
      />
      <datalist id={list}>{names.map((name) => <option key={name} value={name} />)}</datalist>
    </>
  )
}

/** The field "tenant" of a form. */
export const TenantField = ({ tenant, ...rest }: OfTenant & Partial<Pick<InputProps, "onText" | "placeholder">>) => {
  const id = useId()
  return !useInUse("tenants") ? null : (
    <div class="field">
      <label for={id}>{t.label}</label>
      <TenantInput id={id} initial={tenant} placeholder={t.none} {...rest} />
    </div>
  )
}

export const NoTenantWarning = () => useInUse("tenants") ? <p class="note warn">{t.reach}</p> : null

/** The field "tenant" for the credentials of a client. It warns while it is empty. */
export const ClientTenantField = ({ tenant }: OfTenant) => {
  const [text, setText] = useState(tenant)
  return (
    <>
      <TenantField tenant={tenant} onText={setText} />
      {!text && <NoTenantWarning />}
    </>
  )
}

/** Returns the tenant to which a list is narrowed, and the field for it. A link can set it with the parameter `of`. */
export const useTenantFilter = () => {
  const linked = route.value.parameters.get("of") ?? ""
  const local = useState(linked)
  const [name, setName] = route.value.part.filters?.includes("of")
    ? [linked, (of: string) => setFilters({ of })]
    : local
  const hasField = useInUse("tenants") || (name !== "" && isOpen("tenants"))
  const field = hasField && (
    <span class="tenant-filter">
      <TenantInput initial={name} placeholder={t.all} choose={setName} />
    </span>
  )
  return [hasField && name !== "" ? name : undefined, field] as const
}
