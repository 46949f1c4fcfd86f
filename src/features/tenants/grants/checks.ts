// Finds the sources of logins that lack a grant, and logs each one once.
import { grantMissing } from "../../../access/alerts.ts"
import { listSources, missingGrantText } from "../../../access/tenants/listSources.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"

export const makeChecks = () => {
  let logged: ReadonlyArray<string> = []
  const find = (node: Parts<"builtIn" | "currentSettings" | "features" | "log">) => {
    const findings = listSources(node.currentSettings, node.builtIn.clientCas, node.features)
      .filter(({ missing_line }) => missing_line !== undefined)
      .map((source) => ({ kind: grantMissing, subject: source.who, message: missingGrantText(source) }))
    for (const { message: reason, subject } of findings.filter(({ message }) => !logged.includes(message))) {
      node.log.about(subject, "warning", "a source of logins lacks a grant", { reason }, grantMissing)
    }
    logged = findings.map(({ message }) => message)
    return findings
  }
  return [{ kinds: [grantMissing], find }]
}
