// Exports for the pages of other features.
export { bridgeKinds } from "./bridgeKinds.ts"
export { TypeField } from "./TypeField.tsx"
