// Exports for the pages of other features.
export type { ClientCertificateIssued, ClientCertificatesPage } from "../api.ts"
export { issueClient } from "./issueClient.ts"
