// Adds the list of devices, their traffic and the watches to the page of clients.
import type { ClientsAddition } from "../../../dashboard/slots.ts"
import { isOpen } from "../../../dashboard/state/api.ts"
import { ctl, flagsOf } from "../../../dashboard/widgets/Copy.tsx"
import { DeviceList, readFilter } from "./DeviceList.tsx"
import { deviceTexts as t, trafficTexts } from "./texts.ts"
import { chosenPeriod, TrafficList } from "./Traffic.tsx"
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
    const traffic = {
      label: trafficTexts.title,
      searchLabel: trafficTexts.search,
      command: ctl(
        "traffic",
        "list",
        ...flagsOf({ period: chosenPeriod(), search: search.find, tenant: search.tenant })
      ),
      list: <TrafficList {...search} />
    }
    return isOpen("watches") ? [devices, traffic, watches] : [devices, traffic]
  },
  Wrapper: OrWatchForm
}
