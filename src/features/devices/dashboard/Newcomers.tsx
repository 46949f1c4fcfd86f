// The clients that are refused before their first login, such as a new device with a wrong password.
import { withLocalTimes } from "../../../dashboard/format/numbers.ts"
import { withQuery } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { ClientLink } from "../../../dashboard/widgets/Tenant.tsx"
import { Text, Time } from "../../../dashboard/widgets/Text.tsx"
import type { DevicesPage, Newcomers } from "../api.ts"
import { deviceTexts as t } from "./texts.ts"

const c = texts.columns

export const useNewcomers = (find: string): Newcomers["clients"] => {
  const clients = useLive<Newcomers>("devices/status/newcomers").value?.clients ?? []
  // Another node may know the device. The list of devices is only worth its cost while there is a newcomer.
  const path = clients.length === 0
    ? "devices/status/newcomers"
    : withQuery("devices", { status: "refused", limit: 200 })
  const known = useLive<Partial<DevicesPage>>(path).value?.devices ?? []
  return clients.filter(({ address, client_id, reason }) =>
    !known.some((device) => device.client_id === client_id) &&
    [client_id, address, reason].some((text) => text.includes(find))
  )
}

export const NewcomerList = ({ of }: { readonly of: Newcomers["clients"] }) =>
  of.length === 0 ? null : (
    <section aria-label={t.newcomers}>
      <h3 class="bar">{t.newcomers}</h3>
      <div class="scroll" tabIndex={0}>
        <Table
          stacks
          rows={of}
          keyOf={(row) => `${row.address} ${row.client_id} ${row.reason}`}
          columns={[
            { title: c.client, cell: (row) => row.client_id === "" ? "–" : <ClientLink id={row.client_id} /> },
            { title: c.reason, cell: (row) => <Text of={withLocalTimes(row.reason)} /> },
            { title: c.address, cell: (row) => row.address },
            { title: t.refusedAt, kind: "number", cell: (row) => <Time at={row.refused_at} /> }
          ]}
        />
      </div>
    </section>
  )
