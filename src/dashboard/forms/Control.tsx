// The input for one setting. Its form follows from the kind of the setting.
import { useState } from "preact/hooks"
import { texts } from "../texts.ts"
import { plainText } from "../widgets/Form.tsx"
import type { ControlProps } from "./ControlProps.ts"
import { type FieldContent, hidden, isBlank, isEmpty, isPassword, linesOf, type Row, textOf } from "./draft.ts"
import { PemFile } from "./PemFile.tsx"
import { SchemaFiles } from "./SchemaFiles.tsx"

const t = texts.editor

export const Control = (props: ControlProps) => {
  const { declaration, enter, entry, example = "", fallback, ties } = props
  const { choices, kind, required, use } = declaration
  if (typeof entry !== "string") return <Rows {...props} rows={entry} />
  if (use === "schema") {
    return (
      <SchemaFiles {...props} entry={entry} isList={kind === "list"}>
        <Control {...props} declaration={{ ...declaration, use: "input" }} />
      </SchemaFiles>
    )
  }
  const placeholder = required || isEmpty(fallback) ? example : textOf(fallback)
  const onInput = ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
    enter(currentTarget.value)
  const shown = entry || textOf(fallback)
  if (kind === "boolean") {
    const isOn = shown === "true"
    return <input {...ties} type="checkbox" role="switch" checked={isOn} onChange={() => enter(String(!isOn))} />
  }
  if (kind === "choice") {
    return (
      <select {...ties} value={shown} onChange={onInput}>
        {choices?.map((one) => <option key={one} value={textOf(one)}>{one === "" ? t.noChoice : textOf(one)}</option>)}
      </select>
    )
  }
  if (kind === "list" && choices !== undefined) {
    return <Choices {...props} chosen={shown === "[]" ? [] : linesOf(shown)} />
  }
  if (kind === "list" || shown.includes("\n")) {
    const rows = Math.min(8, shown.split("\n").length)
    return (
      <textarea
        {...ties}
        {...plainText}
        rows={rows}
        value={entry}
        placeholder={placeholder || (declaration.separator ? t.commasOrLines : t.oneALine)}
        onInput={onInput}
      />
    )
  }
  if (kind === "path" && use === "pem") return <PemFile {...props} entry={entry} />
  if (isPassword(declaration)) {
    const isKept = entry === hidden
    return (
      <input
        {...ties}
        type="password"
        autocomplete="new-password"
        value={isKept ? "" : entry}
        placeholder={isKept ? t.keptSecret : ""}
        onInput={onInput}
      />
    )
  }
  return <input {...ties} {...plainText} class={kind} value={entry} placeholder={placeholder} onInput={onInput} />
}

/** The order of such a list often matters, so each chosen value has its number. */
const Choices = ({ chosen, declaration, enter, ties }: ControlProps & { readonly chosen: ReadonlyArray<string> }) => (
  <div class="row" role="group" aria-labelledby={ties["aria-labelledby"]}>
    {declaration.choices?.map(String).map((one) => {
      const rank = chosen.indexOf(one) + 1
      const next = rank > 0 ? chosen.filter((other) => other !== one) : [...chosen, one]
      return (
        <button key={one} type="button" aria-pressed={rank > 0} onClick={() => enter(next.join("\n") || "[]")}>
          {rank > 0 && `${rank}. `}
          {one}
        </button>
      )
    })}
  </div>
)

/** The first fields of a table in a list are the usual ones. */
const usualColumns = 3

const Rows = (
  { declaration: { fields = [] }, enter, errorPaths, rows, ties }: ControlProps & { readonly rows: ReadonlyArray<Row> }
) => {
  const [showsAll, setShowsAll] = useState(rows.some((row) => fields.slice(usualColumns).some(({ key }) => row[key])))
  const shown = showsAll ? fields : fields.slice(0, usualColumns)
  return (
    <div class="rows" role="group" aria-labelledby={ties["aria-labelledby"]}>
      {rows.map((row, at) => (
        <div key={at} class="fields">
          {shown.map((field, column) => {
            const id = `${ties.id}-${at}-${column}`
            const isSuspect = column === 0 && (rows.length === 1 || isBlank([row]))
            const isInvalid = errorPaths?.includes(`${at}.${field.key}`) ||
              (isSuspect && ties["aria-invalid"] === true)
            const update = (entry: FieldContent) =>
              enter(rows.map((one) => one === row ? { ...row, [field.key]: String(entry) } : one))
            return (
              <div key={field.key} class={`field ${field.kind}`} title={field.summary}>
                <label for={id}>{field.label}</label>
                <Control
                  declaration={field}
                  entry={row[field.key] ?? ""}
                  fallback={field.default}
                  ties={{ id, "aria-invalid": isInvalid }}
                  enter={update}
                />
              </div>
            )
          })}
          {rows.length > 1 && (
            <button
              type="button"
              class="plain"
              onClick={() => enter(rows.filter((one) => one !== row))}
            >
              {t.removeRow}
            </button>
          )}
        </div>
      ))}
      <div class="row">
        <button type="button" onClick={() => enter([...rows, {}])}>{t.addRow}</button>
        {fields.length > shown.length && (
          <button type="button" class="plain" onClick={() => setShowsAll(true)}>{t.allColumns}</button>
        )}
      </div>
      {showsAll && (
        <dl class="help">
          {fields.map(({ explanation, key, label }) => (
            <div key={key}>
              <dt>{label}</dt>
              <dd>{explanation.join(" ")}</dd>
            </div>
          ))}
        </dl>
      )}
    </div>
  )
}
