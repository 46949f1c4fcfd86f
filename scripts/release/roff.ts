// Formats parts of manual pages in roff. Plain code without I/O, used by manCommand.ts and manSettings.ts.
// Invariant: text in these parts never acts as a roff command.

export const escaped = (text: string): string =>
  text.replaceAll("\\", "\\e").replaceAll("-", "\\-").replace(/^(?=[.'])/gm, "\\&")

export const bold = (text: string): string => `\\fB${escaped(text)}\\fR`
export const italic = (text: string): string => `\\fI${escaped(text)}\\fR`

const argument = (text: string): string => `"${text.replaceAll('"', '""')}"`

/** Turns off justification and hyphenation, because names of settings must not be split. */
export const title = (name: string, section: number, date: string, source: string, manual: string): string =>
  `.TH ${[name.toUpperCase(), String(section), date, source, manual].map(argument).join(" ")}\n.ad l\n.nh`
export const section = (name: string): string => `.SH ${argument(escaped(name))}`
export const subsection = (name: string): string => `.SS ${argument(escaped(name))}`
/** `tag` and `body` have to be roff already. */
export const item = (tag: string, body: string): string => `.TP\n${tag}\n${body}`
export const paragraph = (text: string): string => `.PP\n${escaped(text)}`
export const example = (lines: ReadonlyArray<string>): string =>
  `.PP\n.RS 4\n.nf\n${lines.map(escaped).join("\n")}\n.fi\n.RE`
