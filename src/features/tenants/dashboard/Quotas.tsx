// The quotas of a tenant, how much of them it uses, and the form that sets them.
import type { TenantQuota } from "../../../access/tenants/Tenant.ts"
import { bytesText, numberText } from "../../../dashboard/format/numbers.ts"
import { inPath } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { inTenant, tenantFlag } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Field, type Fields } from "../../../dashboard/widgets/Form.tsx"
import { Badge } from "../../../dashboard/widgets/notices.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { changeWithPreview } from "../../../dashboard/widgets/withPreview.tsx"
import type { ShownTenant } from "../api.ts"
import type { QuotasInUse } from "../quotas/api.ts"
import { countsBytes, quotaUnits } from "../quotaUnits.ts"
import { quotaTexts as t } from "./texts.ts"

const quotas = Object.keys(quotaUnits) as ReadonlyArray<TenantQuota>
const units = ["B", "KiB", "MiB", "GiB"]

const amountText = (quota: string, value: number): string => countsBytes(quota) ? bytesText(value) : numberText(value)

const limitText = (quota: TenantQuota, value = 0): string => value === 0 ? t.none : amountText(quota, value)

/** A size has the largest unit in which it is whole, so the form rounds nothing. */
const QuotaField = ({ of, quota }: { readonly of: ShownTenant; readonly quota: TenantQuota }) => {
  const value = of.quotas[quota]
  const isSize = quotaUnits[quota] === "bytes"
  const power = !isSize ? 0 : value ? units.findLastIndex((_, at) => value % 1024 ** at === 0) : units.indexOf("MiB")
  return (
    <>
      <Field
        label={t.names[quota]}
        name={quota}
        type="number"
        defaultValue={value === undefined ? "" : String(value / 1024 ** power)}
        placeholder={limitText(quota, of.default_quotas[quota])}
      />
      {isSize && (
        <Field label={t.unit(t.names[quota])} name={`${quota} unit`} options={units} defaultValue={units[power]} />
      )}
    </>
  )
}

/** Sends only what was edited, so it does not undo the change of another administrator. */
const setQuotas = ({ name, quotas: before }: ShownTenant, field: Fields) => {
  const entered = (quota: TenantQuota) =>
    field(quota) === "" ? null : Number(field(quota)) * 1024 ** units.indexOf(field(`${quota} unit`) || "B")
  const changed = quotas.filter((quota) => entered(quota) !== (before[quota] ?? null))
  const body = { quotas: Object.fromEntries(changed.map((quota) => [quota, entered(quota)])) }
  return changeWithPreview({ method: "PATCH", path: `tenants/${inPath(name)}`, body }, { subject: name })
}

/** In the form, each size is beside its unit. */
const inForm = quotas.toSorted((one, other) => quotaUnits[one].localeCompare(quotaUnits[other]))

/** Without `of`, it shows the quotas of the tenant that is logged in. */
export const Quotas = ({ of: tenant }: { readonly of?: ShownTenant }) => {
  const response = useLive<QuotasInUse>(inTenant("quotas", tenant?.name))
  const editing = tenant && (
    <Action
      words={t.change}
      subject={tenant.name}
      manual="docs/reference/tenants.md#quotas"
      run={(field) => setQuotas(tenant, field)}
    >
      <div class="wide pairs">{inForm.map((quota) => <QuotaField key={quota} of={tenant} quota={quota} />)}</div>
    </Action>
  )
  return (
    <Card title={t.title} command={ctl("quotas", ...tenantFlag(tenant?.name))} tools={editing}>
      <Table
        response={response}
        rows={response.value?.quotas}
        keyOf={(row) => row.name}
        columns={[
          { title: texts.columns.name, cell: ({ name }) => t.nameOf(name) },
          {
            title: t.used,
            kind: "number",
            cell: ({ name, quota_used, used }) =>
              used === null
                ? "–"
                : quota_used >= 1
                ? <Badge tone="warn">{amountText(name, used)}</Badge>
                : amountText(name, used)
          },
          {
            title: t.quota,
            kind: "number",
            cell: ({ limit, name }) =>
              (limit === null ? t.none : amountText(name, limit)) +
              (tenant && tenant.quotas[name] === undefined ? ` (${t.default})` : "")
          }
        ]}
      />
    </Card>
  )
}
