// Words a notification for a person on a phone: a title, and a section for each kind of alert and each message rule.
// Invariant: only `quotes` have texts of clients, and no text has a control character. Each channel escapes the rest.
import packageJson from "../../../../../package.json" with { type: "json" }
import { sumOf } from "../../../../base/std/collections.ts"
import { unicodeEscape } from "../../../../base/std/text.ts"
import { grouped } from "../../../../config/settingCodecs.ts"
import { severities, type Severity } from "../../../../metrics/AlertKind.ts"
import { type AlertRow, othersInRow } from "../../../../metrics/AlertRow.ts"
import type { ChannelHost, Notification, RuleNotice } from "../Channel.ts"

/** Decides on the colour and the priority. */
export type Tone = Severity | "ended" | "notice"

export interface Section {
  readonly tone: Tone
  readonly heading: string
  /** Who is affected, and what has happened. */
  readonly quotes: ReadonlyArray<string>
  /** Since when, and what to do. */
  readonly notes: ReadonlyArray<string>
  readonly manual?: string | undefined
}

export interface Digest {
  readonly tone: Tone
  readonly title: string
  /** The most urgent comes first. */
  readonly sections: ReadonlyArray<Section>
  /** What is left out, and what is still active. */
  readonly footer: ReadonlyArray<string>
  /** The page of the alerts, if the readers can reach the dashboard. */
  readonly dashboard: string | undefined
}

export const repository = "https://github.com/emqttd/emqttd"

const namedSubjects = 3
const quotedResults = 10
/** In bytes. */
const longest = { subject: 80, quote: 800, title: 200 }

/** Escapes what could end a line, reverse the text or break an encoding. */
export const printable = (text: string): string =>
  text.replace(/[\t\n\r]+/g, " ").replace(/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, unicodeEscape)

/** Cuts between two characters, so that the text has at most this many bytes in UTF-8. */
export const shortened = (text: string, bytes: number): string =>
  Buffer.byteLength(text) <= bytes
    ? text
    : `${text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(bytes - 3)).read)}…`

const quoted = (text: string, bytes = longest.quote): string =>
  shortened(printable(text.slice(0, bytes + 1)), bytes).trim() || `""`

const timeText = (time: number): string => `${new Date(time).toISOString().slice(0, 16).replace("T", " ")} UTC`

const listed = (names: ReadonlyArray<string>, hasOthers = false): string => {
  const more = names.length - namedSubjects
  const rest = more > 0 ? ` and ${hasOthers ? "over " : ""}${grouped(more)} more` : hasOthers ? " and others" : ""
  return names.slice(0, namedSubjects).map((name) => quoted(name, longest.subject)).join(", ") + rest
}

const dashboardOf = ({ currentSettings }: ChannelHost): string => currentSettings.alerts.dashboardUrl.replace(/\/$/, "")

export const alertsPage = (host: ChannelHost): string | undefined =>
  dashboardOf(host) === "" ? undefined : `${dashboardOf(host)}/#alerts`

/** A phone seldom reaches the broker, so the default is the public manual of this release. */
export const manualUrl = (page: string, host: ChannelHost): string =>
  dashboardOf(host) === ""
    ? `${repository}/blob/v${packageJson.version}/${page}`
    : `${dashboardOf(host)}/${page.replace(/^docs(.*)\.md/, "manual$1.html")}`

export type OfKind = readonly [AlertRow, ...Array<AlertRow>]

/** The most severe kind comes first, and within a kind the highest count. */
export const byKind = (rows: ReadonlyArray<AlertRow>): ReadonlyArray<OfKind> => {
  const rank = ({ severity }: AlertRow) => severities.indexOf(severity)
  const weight = ({ count, subject }: AlertRow) => subject === othersInRow ? -1 : count
  const sorted = rows.toSorted((one, other) => rank(other) - rank(one) || weight(other) - weight(one))
  return [...Map.groupBy(sorted, ({ kind }) => kind).values()].flatMap(([first, ...rest]): Array<OfKind> =>
    first === undefined ? [] : [[first, ...rest]]
  )
}

/** As in "37 clients: a, b, c and 34 more". */
export const subjectsOf = (rows: OfKind): string => {
  const named = rows.filter(({ subject }) => subject !== othersInRow)
  const names = [...new Set(named.map(({ subject }) => subject))]
  const hasOthers = named.length < rows.length
  if (names.length === 0) return othersInRow
  if (names.length === 1 && !hasOthers) return listed(names)
  const noun = named.every(({ client_id, subject }) => client_id === subject)
    ? "clients"
    : named.every(({ node, subject }) => node === subject)
    ? "nodes"
    : "affected"
  return `${hasOthers ? "Over " : ""}${grouped(names.length)} ${noun}: ${listed(names, hasOthers)}`
}

const nodesOf = (rows: ReadonlyArray<AlertRow>): ReadonlyArray<string> => [...new Set(rows.map(({ node }) => node))]

export const startOf = (rows: OfKind): number => rows.reduce((at, row) => Math.min(at, row.started_at), Infinity)

const quotesOf = (rows: OfKind): ReadonlyArray<string> => {
  const [{ message, node, subject }] = rows
  const isAlike = rows.length > 1 && rows.every((row) => row.message === message)
  const isOfNode = rows.length === 1 && subject === node
  const detail = quoted(isAlike || isOfNode ? message : `${quoted(subject, longest.subject)}: ${message}`)
  return rows.length === 1 ? [detail] : [subjectsOf(rows), detail]
}

const capitalized = (word: string): string => word.charAt(0).toUpperCase() + word.slice(1)

export const begunSection = (rows: OfKind, host: ChannelHost): Section => {
  const [{ advice, manual, needs_acknowledgement: isLoss, severity, title }] = rows
  const lost = isLoss && rows.length > 1 ? ` Lost in all: ${grouped(sumOf(rows, ({ count }) => count))}.` : ""
  return {
    tone: severity,
    heading: printable(`${capitalized(severity)}: ${title}`),
    quotes: quotesOf(rows),
    notes: [`Since ${timeText(startOf(rows))} on ${listed(nodesOf(rows))}.${lost}`, printable(advice)],
    manual: manualUrl(manual, host)
  }
}

const endedSection = (rows: OfKind, active: ReadonlyArray<AlertRow>): Section => {
  const [{ kind, title }] = rows
  const end = rows.reduce((at, row) => Math.max(at, row.ended_at ?? row.last_at), 0)
  const by = [...new Set(rows.flatMap((row) => row.acknowledged_by ?? []))]
  const remaining = active.filter((row) => row.kind === kind).length
  return {
    tone: "ended",
    heading: printable(`Ended: ${title}`),
    quotes: [subjectsOf(rows), ...by.length === 0 ? [] : [`Acknowledged by ${listed(by)}`]],
    notes: [
      `From ${timeText(startOf(rows))} to ${timeText(end)}.` +
      (remaining === 0 ? "" : ` It goes on for ${grouped(remaining)} more.`)
    ]
  }
}

const silencedSection = (rows: OfKind): Section => ({
  tone: "info",
  heading: printable(`Silenced: ${rows[0].title}`),
  quotes: [subjectsOf(rows)],
  notes: ["The alert has not ended. You hear of it again only if it outlasts the silence."]
})

export const noticeSection = ({ count, rule, texts }: RuleNotice): Section => {
  const quotes = texts.slice(0, quotedResults).map((text) => quoted(text))
  return {
    tone: "notice",
    heading: `Message rule ${quoted(rule, longest.subject)}`,
    quotes,
    notes: count > quotes.length ? [`And ${grouped(count - quotes.length)} more, ${grouped(count)} in all.`] : []
  }
}

export const testSection = (host: ChannelHost): Section => ({
  tone: "notice",
  heading: "Test: This channel works",
  quotes: [],
  notes: ["Somebody has asked the broker for a test. Nothing is wrong."],
  manual: manualUrl("docs/reference/channels.md", host)
})

export const digestOf = (notification: Notification, host: ChannelHost): Digest => {
  const { active, began, ended, isTest, node, notices, silenced = [] } = notification
  const over = new Set(ended.map(({ id }) => id))
  const isOver = (rows: OfKind) => rows.every(({ id }) => over.has(id))
  const begun = byKind(began)
  const brief = new Set(begun.filter(isOver).flat().map(({ id }) => id))
  const sections = [
    ...isTest ? [testSection(host)] : [],
    ...begun.filter((rows) => !isOver(rows)).map((rows) => begunSection(rows, host)),
    ...notices.map(noticeSection),
    ...begun.filter(isOver).map((rows) => {
      const section = begunSection(rows, host)
      return { ...section, heading: `${section.heading} (already ended)` }
    }),
    ...byKind(ended.filter(({ id }) => !brief.has(id))).map((rows) => endedSection(rows, active)),
    ...byKind(silenced).map(silencedSection)
  ]
  const [first] = sections
  const [where = node, another] = nodesOf([...began, ...ended, ...silenced])
  const more = sections.length > 1 ? ` (and ${sections.length - 1} more)` : ""
  const told = new Set(began.map(({ id }) => id))
  const earlier = active.filter(({ id }) => !told.has(id)).length
  return {
    tone: first?.tone ?? "info",
    title: shortened(
      `${first?.heading ?? "No change"}${more} [${printable(another === undefined ? where : node)}]`,
      longest.title
    ),
    sections,
    footer: earlier === 0 ? [] : [`Earlier alerts that are still active: ${grouped(earlier)}.`],
    dashboard: alertsPage(host)
  }
}

/** The digest, and then ever shorter forms: first with fewer sections, and then with shorter quotes. */
function* shorterForms(digest: Digest): Generator<Digest> {
  const { footer, sections } = digest
  const withFirst = (count: number): Digest =>
    count >= sections.length ? digest : {
      ...digest,
      sections: sections.slice(0, count),
      footer: [`${sections.length - count} more did not fit here. See: emqttd ctl alerts list`, ...footer]
    }
  for (let count = Math.min(sections.length, 100); count > 0; count--) yield withFirst(count)
  const one = withFirst(1)
  for (let bytes = longest.quote / 2; bytes > 20; bytes /= 2) {
    const cut = (section: Section) => ({ ...section, quotes: section.quotes.map((quote) => shortened(quote, bytes)) })
    yield { ...one, sections: one.sections.map(cut) }
  }
}

/** Renders the longest form of the digest that the service takes. */
export const fitted = <A>(digest: Digest, render: (digest: Digest) => A, fits: (rendered: A) => boolean): A => {
  let form = digest
  for (form of shorterForms(digest)) if (fits(render(form))) break
  return render(form)
}

/** How a format writes each part. Each function has to escape its text. */
export interface Markup {
  readonly heading: (text: string) => string
  readonly quote: (text: string) => string
  readonly note: (text: string) => string
  readonly link: (label: string, url: string) => string
}

/** Without `hasTitle`, the title takes the place of the first heading. Otherwise that heading is left out if alone. */
export const marked = ({ dashboard, footer, sections, title }: Digest, markup: Markup, hasTitle: boolean): string =>
  [
    ...sections.map(({ heading, manual, notes, quotes }, index) => [
      ...hasTitle && sections.length === 1 ? [] : [markup.heading(index === 0 && !hasTitle ? title : heading)],
      ...quotes.map(markup.quote),
      ...notes.map(markup.note),
      ...manual === undefined ? [] : [markup.link("Manual", manual)]
    ]),
    [...footer.map(markup.note), ...dashboard === undefined ? [] : [markup.link("Dashboard", dashboard)]]
  ].filter((lines) => lines.length > 0).map((lines) => lines.join("\n")).join("\n\n")

/** A client's text cannot pass for a line of the broker, because it is indented. */
const plain: Markup = {
  heading: (text) => text,
  quote: (text) => `  ${text}`,
  note: (text) => text,
  link: (label, url) => `${label}: ${url}`
}

/** The text below the title. */
export const plainText = (digest: Digest): string => marked(digest, plain, true)

export const entities = (text: string): string =>
  text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;")
