// Adds the list of devices and the watches to the page of clients.
import type { ClientsAddition } from "../../../dashboard/slots.ts"
import { isOpen } from "../../../dashboard/state/api.ts"
import { ctl, flagsOf } from "../../../dashboard/widgets/Copy.tsx"
import { DeviceList, readFilter } from "./DeviceList.tsx"
import { deviceTexts as t } from "./texts.ts"
import { Watches } from "./Watches.tsx"
import { OrWatchForm } from "./WatchForm.tsx"

export const clientsAddition: ClientsAddition = {
  views: (search) => {
    const { one_time, ...filter } = readFilter()
    const flags = flagsOf({ ...filter, search: search.find, tenant: search.tenant })
    const devices = {
      label: t.list,
      searchLabel: t.search,
      command: ctl("devices", "list", ...flags, ...one_time ? ["--all"] : []),
      list: <DeviceList {...search} />
    }
    const watches = { label: t.watches, command: ctl("watches", "list"), list: <Watches /> }
    return isOpen("watches") ? [devices, watches] : [devices]
  },
  Wrapper: OrWatchForm
}
