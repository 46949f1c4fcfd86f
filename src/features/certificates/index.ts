// Lets other features issue client certificates.
export { clientNameRule, isClientName } from "./clientHandlers.ts"
