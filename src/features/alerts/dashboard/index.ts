// What the pages of other features may use.
export { NoChannel } from "./Channels.tsx"
