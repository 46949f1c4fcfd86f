// Removes a device. The dialog shows a dry run for the present choices, and the broker revokes only what it has shown.
import { useEffect, useState } from "preact/hooks"
import { inPath, isOpen, messageOf, send } from "../../../dashboard/state/api.ts"
import { change } from "../../../dashboard/state/live.ts"
import { type ClientName, clientText } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Action, question } from "../../../dashboard/widgets/Dialog.tsx"
import type { Fields } from "../../../dashboard/widgets/Form.tsx"
import { Alert, tell } from "../../../dashboard/widgets/notices.tsx"
import { Paragraph, Text } from "../../../dashboard/widgets/Text.tsx"
import type { DeviceRemoval } from "../removal/api.ts"
import { removalTexts as t } from "./texts.ts"

const manual = "docs/guides/devices.md#remove-a-stolen-device"

/** A choice is a parameter of the request. */
type Choice = readonly [name: string, value: string]

export const warningsOf = (
  { kept, missing }: DeviceRemoval
): ReadonlyArray<string> => [...kept.map(({ text }) => text), ...missing.map(t.missing)]

const Warnings = ({ of }: { readonly of: DeviceRemoval }) => (
  <>
    {warningsOf(of).map((text) => <Paragraph key={text} class="note warn" of={text} />)}
  </>
)

const Outcome = ({ of }: { readonly of: DeviceRemoval }) => (
  <>
    <ul>
      {of.changes.map(({ text }) => (
        <li key={text}>
          <Text of={text} />
        </li>
      ))}
    </ul>
    {of.changes.length === 0 && <p>{t.nothing}</p>}
    <Warnings of={of} />
  </>
)

const Preview = ({ path, tenant }: { readonly path: string; readonly tenant: string | undefined }) => {
  const [chosen, setChosen] = useState<ReadonlyArray<Choice>>([])
  const [shown, setShown] = useState<
    { readonly query: string; readonly removal?: DeviceRemoval; readonly error?: string }
  >()
  const query = String(
    new URLSearchParams([...chosen.map((one) => [...one]), ...tenant === undefined ? [] : [["tenant", tenant]]])
  )
  useEffect(() => {
    let isWanted = true
    send<DeviceRemoval>("DELETE", `${path}?dry_run=true&${query}`, {})
      .then((removal) => ({ removal }), (error) => ({ error: messageOf(error) }))
      .then((result) => isWanted && setShown({ query, ...result }))
    return () => void (isWanted = false)
  }, [query])
  const removal = shown?.removal
  const check = (label: string, name: string, value = "true") => {
    const others = chosen.filter((one) => one[0] !== name || one[1] !== value)
    const isChosen = others.length < chosen.length
    return (
      <label key={label} class="check">
        <input
          type="checkbox"
          checked={isChosen}
          onChange={() => setChosen(isChosen ? others : [...others, [name, value]])}
        />
        <Text of={label} />
      </label>
    )
  }
  const revocable = new Set([
    ...removal?.kept.flatMap(({ kind, name = "" }) => kind === "user" || kind === "certificate" ? [name] : []) ?? [],
    ...chosen.flatMap(([name, value]) => name === "revoke" ? [value] : [])
  ])
  return (
    <div class="removal" aria-busy={shown?.query !== query}>
      {check(t.retained, "retained")}
      {isOpen("bans", "POST") && check(t.ban, "ban")}
      {[...revocable].sort().map((name) => check(t.revoke(name), "revoke", name))}
      {removal ? <Outcome of={removal} /> : shown ? <Alert of={shown.error} /> : <p>{texts.page.loading}</p>}
      {removal && shown.query === query && <input type="hidden" name="query" value={`plan=${removal.plan}&${query}`} />}
    </div>
  )
}

/** Shows the dry runs of several devices, one after the other. The form gets the field "shown" after the last one. */
export const Previews = (
  { of }: { readonly of: ReadonlyArray<{ readonly title: string; readonly path: () => string }> }
) => {
  const [results, setResults] = useState<ReadonlyArray<DeviceRemoval | string>>([])
  const next = of[results.length]
  useEffect(() => {
    if (next === undefined) return
    void Promise.resolve().then(() => send<DeviceRemoval>("DELETE", next.path(), {})).catch(messageOf)
      .then((result) => setResults([...results, result]))
  }, [next])
  return (
    <div class="removal scroll" tabIndex={0} aria-busy={next !== undefined}>
      {next ? <p>{texts.page.loading}</p> : <input type="hidden" name="shown" value="true" />}
      {results.map((result, at) => (
        <div key={at} class="removal">
          <h3>
            <Text of={of[at]?.title ?? ""} isName />
          </h3>
          {typeof result === "string" ? <Alert of={result} /> : (
            <>
              <Outcome of={result} />
              <input type="hidden" name={`plan${at}`} value={result.plan} />
            </>
          )}
        </div>
      ))}
    </div>
  )
}

export const RemoveDevice = ({ id, tenant }: ClientName) => {
  const subject = clientText({ id, tenant })
  const path = `devices/${inPath(id)}`
  const run = async (field: Fields) => {
    if (field("query") === "") throw new Error(t.notShown)
    const removal: DeviceRemoval = await (await change("DELETE", `${path}?${field("query")}`)).json()
    if (removal.kept.length + removal.missing.length === 0) return tell(t.done)
    const children = (
      <div class="removal">
        <Warnings of={removal} />
      </div>
    )
    question.set({ words: t.partly, subject, isQuiet: true, manual, children, run: () => {} })
  }
  return (
    <Action words={t.ask} subject={subject} manual={manual} isDangerous isQuiet run={run}>
      <Preview path={path} tenant={tenant} />
    </Action>
  )
}
