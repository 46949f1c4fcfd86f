// Tells the operator of each source of logins that lacks a grant: by an alert, and once in the log.
import { Effect, Layer } from "effect"
import { grantMissing } from "../../../access/alerts.ts"
import { listSources, missingGrantText } from "../../../access/tenants/listSources.ts"
import { parts } from "../../../manage/feature/parts.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const node = yield* parts("builtIn", "currentSettings", "features", "monitor", "services")
  let logged: ReadonlyArray<string> = []
  const find = () => {
    const findings = listSources(node.currentSettings, node.builtIn.clientCas, node.features)
      .filter(({ missing_line }) => missing_line !== undefined)
      .map((source) => ({ kind: grantMissing, subject: source.who, message: missingGrantText(source) }))
    for (const { message: reason, subject } of findings.filter(({ message }) => !logged.includes(message))) {
      node.services.log.about(subject, "warning", "a source of logins lacks a grant", { reason }, grantMissing)
    }
    logged = findings.map(({ message }) => message)
    return findings
  }
  node.monitor.add(undefined, [{ kinds: [grantMissing], find }])
  find()
}))
