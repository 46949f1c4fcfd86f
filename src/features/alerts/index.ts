// What other features use of the API of alerts.
export type { ActiveAlerts } from "./api.ts"
export { combinedActive } from "./combineAlerts.ts"
