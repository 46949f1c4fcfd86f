// Shows which keys a change of settings adds, changes and removes, and the value of a setting as the file has it.
import type { Difference } from "../../manage/config/api.ts"
import { texts } from "../texts.ts"
import { Sql } from "../widgets/Sql.tsx"
import { Code } from "../widgets/Text.tsx"
import { tomlValue } from "./changeText.ts"
import type { Value } from "./draft.ts"

const isSql = (key: string, value: string): boolean =>
  key.endsWith(".sql") ||
  (/(?:template|query)$/.test(key) && /^\s*(?:select|insert|update|delete|with|call)\s/i.test(value))

export const SettingValue = ({ name, of }: { readonly name: string; readonly of: Value }) =>
  typeof of === "string" && isSql(name, of) ? <Sql of={of} /> : <Code of={tomlValue(of)} />

export const Differences = ({ of }: { readonly of: ReadonlyArray<Difference> }) => (
  <ul class="differences">
    {of.map(({ after = null, before = null, key }) => (
      <li key={key}>
        <Code class="quiet" of={key} />
        <p>
          {before !== null && (
            <del>
              <SettingValue name={key} of={before} />
            </del>
          )}
          {before !== null && <span class="quiet">{after === null ? ` ${texts.outcome.removed}` : " → "}</span>}
          {after !== null && <SettingValue name={key} of={after} />}
        </p>
      </li>
    ))}
  </ul>
)
