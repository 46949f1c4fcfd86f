// Counts or deletes the devices of a removed tenant or user, with their labels and their traffic.
import { Effect } from "effect"
import { tenantOfSession } from "../../../config/sessionIds.ts"
import type { Sweeping } from "../../../manage/removal/Sweeping.ts"
import { atMost } from "../../../manage/server/pageResponse.ts"
import type { Device } from "../Device.ts"
import type { Devices } from "../Devices.ts"
import type { DeviceTraffic } from "../traffic/DeviceTraffic.ts"
import { clientOf, userOf } from "./takeStep.ts"

const isOfTarget = ({ target }: Sweeping) => (one: Device): boolean =>
  target.hasOwn(one.clientId, userOf(one), () => one.connectedAt)

/** The target remembers each client id that it recognizes. */
export const noteClientIds = (devices: Devices, sweep: Sweeping) => {
  const note = isOfTarget(sweep)
  return sweep.each(devices.all(), (one) => {
    note(one)
    sweep.target.hasClient(clientOf(one), userOf(one) ?? "")
    return false
  }, () => {})
}

export const sweepDevices = Effect.fnUntraced(function* (devices: Devices, traffic: DeviceTraffic, sweep: Sweeping) {
  const [{ labels }, { deletes, target }] = [devices, sweep]
  const isLabelOfTarget = ({ name }: { readonly name: string }) =>
    target.hasClient(name) && target.isOlder(name, devices.find(name)?.connectedAt)
  yield* sweep.each(atMost(labels.size, labels.all()), isLabelOfTarget, ({ name }) => {
    sweep.count("device_labels")
    if (deletes) labels.remove(name)
  })
  if (deletes) {
    // The traffic goes first, because only the list knows the devices of a user.
    const ofUsers: Array<string> = []
    yield* sweep.each(devices.all(), isOfTarget(sweep), ({ clientId }) => {
      if (!target.tenants.has(tenantOfSession(clientId))) ofUsers.push(clientId)
    })
    yield* traffic.eraseDevices(ofUsers)
    yield* traffic.eraseOnOthers.value?.(ofUsers) ?? Effect.void
    yield* traffic.eraseTenants(target.tenants.names, target.tenants.has)
  }
  yield* sweep.each(devices.all(), isOfTarget(sweep), ({ clientId }) => {
    sweep.count("devices")
    if (deletes) devices.forget(clientId)
  })
})
