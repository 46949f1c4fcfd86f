// Exports for the pages of other features.
export { NoChannel } from "./Channels.tsx"
