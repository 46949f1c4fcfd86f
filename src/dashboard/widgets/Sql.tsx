// Shows SQL with its line breaks and with colours, and lets users type it so.
import { invisible } from "../format/names.ts"
import { plainText } from "./Form.tsx"
import { Text } from "./Text.tsx"

const keywords =
  "and as case conflict create delete div do else end false foreach from in incase insert into is key mod " +
  "not nothing null on or primary select set table then true update values when where"

const token = new RegExp(
  [
    String.raw`(?<comment>--.*)`,
    String.raw`(?<placeholder>\$\{[^{}]*\})`,
    String.raw`(?<text>'[^']*'?|"[^"]*"?)`,
    String.raw`(?<keyword>\b(?:${keywords.replaceAll(" ", "|")})\b)`,
    String.raw`(?<number>\d+(?:\.\d+)?\b)`,
    // A name may contain a keyword or a number, as in payload.end.
    String.raw`[\w.]+|\s+|[^]`
  ].join("|"),
  "giu"
)

/** A longer text has no colours, so that it cannot make countless elements. */
const maxColoured = 10_000

export const Sql = ({ of }: { readonly of: string }) => (
  <code class="sql" dir="ltr">
    {of.length > maxColoured ? <Text of={of} most={Infinity} lines /> : [...of.matchAll(token)].map((match, at) => {
      const [text] = match
      const kind = Object.entries(match.groups ?? {}).find(([, found]) => found !== undefined)?.[0]
      const shown = hasMarks(text) ? <Text key={at} of={text} most={Infinity} lines /> : text
      return kind === undefined ? shown : <span key={at} class={`sql-${kind}`}>{shown}</span>
    })}
  </code>
)

const hasMarks = (text: string): boolean => text.replace(/[\n\t]/g, "").search(invisible) >= 0

interface InputProps {
  readonly value: string
  readonly ties: object
  readonly enter: (text: string) => void
}

/**
 * A transparent text area lies on the coloured text, which also gives it its height. Marks for invisible characters
 * would shift that text, so then it stands below.
 */
export const SqlInput = ({ enter, ties, value }: InputProps) => (
  <div class={hasMarks(value) ? "sql-input apart" : "sql-input"}>
    <textarea
      {...ties}
      {...plainText}
      value={value}
      onInput={(event) =>
        enter(event.currentTarget.value)}
    />
    <div aria-hidden>
      <Sql of={`${value}\n`} />
    </div>
  </div>
)
