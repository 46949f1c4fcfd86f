// Splits a text at its placeholders, such as `%u` or `${name}`. This happens before any value is known, so a
// placeholder inside a value has no effect. Pure.

export interface SplitTemplate<Placeholder = string> {
  /** The texts before, between and after the placeholders. There is one text more than there are placeholders. */
  readonly texts: ReadonlyArray<string>
  readonly placeholders: ReadonlyArray<Placeholder>
}

/** `syntax` is one group that matches a placeholder. If it matches `%%`, that stands for a percent sign. */
export const splitTemplate = (template: string, syntax: RegExp): SplitTemplate => {
  const texts = [""]
  const placeholders: Array<string> = []
  for (const [index, part] of template.split(syntax).entries()) {
    if (index % 2 === 0) texts[placeholders.length] += part
    else if (part === "%%") texts[placeholders.length] += "%"
    else {
      placeholders.push(part)
      texts.push("")
    }
  }
  return { texts, placeholders }
}

/** `values` has one text for each placeholder. */
export const joinTemplate = ({ texts }: SplitTemplate<unknown>, values: ReadonlyArray<string>): string =>
  texts.reduce((whole, text, index) => whole + values[index - 1] + text)
