// Adds the list of devices and the watches to the page of clients.
import { useState } from "preact/hooks"
import type { ClientsAddition } from "../../../dashboard/slots.ts"
import { isOpen } from "../../../dashboard/state/api.ts"
import { ctl, flagsOf } from "../../../dashboard/widgets/Copy.tsx"
import { type DeviceFilter, DeviceList } from "./DeviceList.tsx"
import { deviceTexts as t } from "./texts.ts"
import { OrWatchForm, Watches } from "./Watches.tsx"

export const clientsAddition: ClientsAddition = {
  useView: (search) => {
    const [filter, setFilter] = useState<DeviceFilter>({ sort: "name", order: "asc" })
    return {
      label: t.list,
      searchLabel: t.search,
      command: ctl("devices", "list", ...flagsOf({ ...filter, search: search.find, tenant: search.tenant })),
      list: <DeviceList {...search} filter={filter} setFilter={setFilter} />
    }
  },
  Wrapper: ({ children }) => (
    <OrWatchForm>
      {children}
      {isOpen("watches") && <Watches />}
    </OrWatchForm>
  )
}
