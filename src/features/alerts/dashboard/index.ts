// Exports for the pages of other features.
export { NoChannel } from "./Channels.tsx"
export { SeverityBadge } from "./ActiveAlerts.tsx"
export { addSilence, TimeAndNote } from "./Silences.tsx"
export { useActiveAlerts } from "./useActiveAlerts.ts"
