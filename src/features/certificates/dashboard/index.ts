// What the pages of other features may use.
export type { ClientCertificateIssued, ClientCertificatesPage } from "../api.ts"
export { issueClient } from "./issueClient.ts"
