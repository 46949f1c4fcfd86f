// What other features use to issue client certificates.
export { clientNameRule, isClientName } from "./clientHandlers.ts"
