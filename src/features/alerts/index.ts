// Exports the API of alerts to other features.
export { alertCodec } from "./alertRecord.ts"
export type { ActiveAlerts } from "./api.ts"
export { combinedActive } from "./combineAlerts.ts"
