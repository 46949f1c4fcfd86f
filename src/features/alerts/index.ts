// Exports the API of alerts to other features.
export type { ActiveAlerts } from "./api.ts"
export { combinedActive } from "./combineAlerts.ts"
