// Decides which alerts `ctl devices show` and the page of a device show. The dashboard may load this.
import type { AlertRow } from "../../../metrics/AlertRow.ts"
import type { DeviceDetails } from "../api.ts"

export const concernsDevice = (alert: AlertRow, { client_id, summary_subject, tenant }: DeviceDetails): boolean => {
  const subject = tenant === undefined ? client_id : `${client_id} (tenant ${tenant})`
  return (alert.client_id === client_id && alert.tenant === tenant) ||
    (alert.kind === "device_missing" && alert.subject === summary_subject) ||
    alert.affected?.some((one) => one.subject === subject) === true
}
