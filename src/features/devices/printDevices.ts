// Prints a page of `emqttd ctl devices list`. For people it folds the ids that came once, and names shared logins.
import { Console, Effect } from "effect"
import { counted } from "../../base/std/text.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, printPage, printsJson, type Table } from "../../manage/ctl/subcommand.ts"
import type { DeviceRow, DevicesQuery } from "./api.ts"
import { maxUnfolded } from "./state/maxUnfolded.ts"

/** Each node with a client of the login has a row of the device. */
const sharedLogins = (rows: ReadonlyArray<DeviceRow>): ReadonlyArray<string> => {
  const connected = rows.filter(({ state }) => state === "online" || state === "silent")
  const byLogin = Map.groupBy(connected, ({ client_id, tenant }) => JSON.stringify([client_id, tenant]))
  return [...byLogin.values()].flatMap((same) => {
    const ids = [...new Set(same.flatMap((row) => row.login_shared_by ?? row.connects_as ?? row.client_id))]
    return ids.length < 2 ? [] : `several clients share the login of ${same[0]?.client_id}: ${ids.join(", ")}`
  })
}

export const printDevices = Effect.fnUntraced(
  function* ({ all, ...query }: DevicesQuery & { readonly all: boolean }, table: Table<DeviceRow>) {
    const isForPeople = !(yield* printsJson)
    const failures_first = isForPeople && (query.sort ?? query.order) === undefined ? "true" : undefined
    const list = (more: DevicesQuery) =>
      ask((api) => api.devices.list({ query: { ...query, failures_first, ...more } }))
    const isSearch = (query.search ?? query.prefix ?? query.tag) !== undefined
    const whole = yield* list({})
    const rest = isForPeople && !all && !isSearch ? yield* list({ one_time: "hide" }) : whole
    const folded = whole.total - rest.total
    const page = folded > maxUnfolded ? rest : whole
    yield* printPage({ ...page, rows: page.devices }, table)
    if (!isForPeople) return
    if (page !== whole) yield* Console.log(`and ${counted(folded, "client id")} that came once. --all lists them`)
    if (isSearch && page.total === 0) printNotice("emqttd: no device matches")
    else if (query.search?.includes("*")) yield* Console.log(`matches now: ${counted(page.total, "device")}`)
    for (const line of sharedLogins(page.devices)) printNotice(`emqttd: ${plain(line)}. Give each its own login`)
  }
)
