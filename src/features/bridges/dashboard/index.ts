// What the pages of other features may use.
export { bridgeKinds } from "./bridgeKinds.ts"
export { TypeField } from "./TypeField.tsx"
