// Sends values of every kind through rules into a real database, and compares what it gives back. Each target, such as
// a type of column, has a rule of its own. SINK_SEED=7 chooses other random values.
import { assert } from "@effect/vitest"
import { isUtf8 } from "node:buffer"
import { setTimeout as delay } from "node:timers/promises"
import { Random } from "../../../mqtt/generators.ts"
import { eventually } from "../../../support/eventually.ts"
import { type GivenSink, publishAtOnce, withRulesFor } from "./withSink.ts"
import { MessageRulesService } from "../../../../src/features/messageRules/MessageRulesService.ts"

const seed = Number(process.env["SINK_SEED"] ?? 1)

/** A value in JSON, or the bytes of a whole payload. */
export type Sent = string | Buffer

const texts = (...all: ReadonlyArray<string>) => all.map((text) => JSON.stringify(text))

const edges: ReadonlyArray<Sent> = [
  ..."0 1 -1 2 25 255 256 32768 2147483648 16777217 1234567 9007199254740993 9223372036854775808 1e21".split(" "),
  ..."0.5 1.5 21.3 -0.004 1.005 999.995 0.30000000000000004 1e-7 1e-50 1e39 1e400 0.12345678901234567890123".split(" "),
  ..."null true false [] {} [1,2] [1.234] [[1],[2]] [null] [[]] 250301 8e13 1740816000 1740816000123".split(" "),
  `{"id":1811234567890123457,"a":"\\u0000"}`,
  `["a,b","c\\"d\\\\","NULL",""]`,
  ...texts(
    "",
    " ",
    "a ",
    "PUMP0001 ",
    "PUMP00012",
    "ON",
    "on ",
    "on,on",
    "12 apples",
    "1234;5;6",
    "1,5",
    "1.5",
    "now",
    "{1.234}"
  ),
  ...texts("a\0b", "\ud800", "ö🙂", "\\x41", "a\\\\b", "a\\", "a\nb", "#a", "\ta", `a="b", c`, "x".repeat(300)),
  ...texts("2025-03-01", "08:30:15", "08:30:15.5", "08:30:15+02:00", "2025-03-01 08:30:15", "2025-02-30T00:00:00Z"),
  ...["Z", ".5Z", ".1234567Z", "+02:00", ".123456789-03:30"].map((end) => `"2025-03-01T08:30:15${end}"`),
  ...["01030200fab8", "00", "ff", "5c783431", "efbbbf61", "c328"].map((hex) => Buffer.from(hex, "hex"))
]

const randomValue = (random: Random): Sent => {
  const digits = (most: number) => Array.from({ length: 1 + random.below(most) }, () => 1 + random.below(9)).join("")
  const letters = [..."ab1 ,;='\"\\{}%?$\n\t\0äß日🙂"]
  return random.one<() => Sent>([
    () => random.one(["", "-"]) + digits(22),
    () => `${digits(5)}.${digits(8)}`,
    () => `${digits(4)}e${random.below(60) - 30}`,
    () => JSON.stringify(Array.from({ length: random.below(11) }, () => random.one(letters)).join("")),
    () => JSON.stringify(new Date(random.below(2 ** 31) * random.one([1, 1000])).toISOString()),
    () => random.bytes(1 + random.below(6))
  ])()
}

/** The bytes of a text, or the JSON of another value. Undefined: UTF-8 has no form for the text. */
const bytesSent = (sent: Sent): Buffer | undefined => {
  if (typeof sent !== "string") return sent
  const text: string = sent.startsWith(`"`) ? JSON.parse(sent) : sent
  return text.isWellFormed() ? Buffer.from(text) : undefined
}

export const textSent = (sent: Sent): string => bytesSent(sent)?.toString() ?? "(no text)"

/** Returns the digits and the power of ten, without rounding. */
const exact = (text: string): string | undefined => {
  const [, sign, whole, fraction = "", power = "0"] = /^\s*([+-]?)(\d+)(?:\.(\d*))?(?:e([+-]?\d+))?\s*$/i.exec(text) ??
    []
  if (whole === undefined) return undefined
  const digits = (whole + fraction).replace(/0+$/, "")
  return digits === ""
    ? "0"
    : `${sign === "-" ? "-" : ""}${BigInt(digits)}e${Number(power) + whole.length - digits.length}`
}

/** A text without a zone counts as UTC. */
export const nanoseconds = (text: string): bigint | undefined => {
  const [, date, clock = "00:00:00", fraction = "", zone = "Z"] =
    /^(\d{4}-\d\d-\d\d)(?:[T ]([\d:]{8})(?:\.(\d+))?(Z|[+-][\d:]+)?)?$/.exec(text) ?? []
  const millis = Date.parse(`${date}T${clock}${zone.length === 3 ? `${zone}:00` : zone}`)
  return Number.isNaN(millis) ? undefined : BigInt(millis) * 1_000_000n + BigInt(fraction.padEnd(9, "0"))
}

export type Same = (sent: Sent, read: Buffer) => boolean

const by = (meaning: (text: string) => unknown): Same => (sent, read) =>
  meaning(textSent(sent)) !== undefined && meaning(textSent(sent)) === meaning(read.toString())

const jsonMeaning = (text: string) =>
  text.replace(/"(?:\\.|[^"\\])*"|-?\d[\d.e+-]*|\s/gi, (part) => exact(part) ?? part.trim())

export const number = by((text) => exact(text === "true" ? "1" : text === "false" ? "0" : text))
/** A number may come back in another notation. */
export const bytes: Same = (sent, read) =>
  bytesSent(sent)?.equals(read) === true || (typeof sent === "string" && /^-?\d/.test(sent) && number(sent, read))
export const text: Same = (sent, read) => isUtf8(read) && bytes(sent, read)
export const padded: Same = (sent, read) =>
  text(sent, read) || text(sent, Buffer.from(read.toString().replace(/ +$/, "")))
export const time = by(nanoseconds)
export const clock = by((one) => nanoseconds(`2000-01-01T${one}`))
export const json = by(jsonMeaning)

export interface Target {
  readonly template: string
  readonly same: Same
  /** These values must be written, so that a sink that refuses everything fails the test. */
  readonly takes: ReadonlyArray<Sent>
}

/** `read` returns for each target the values by their key. `${k}` is the key in a template, and `${v}` the value. */
export const roundTrip = async (
  randomValues: number,
  sink: GivenSink,
  targets: ReadonlyArray<Target>,
  read: () => Promise<ReadonlyArray<ReadonlyMap<string, Buffer | null>>>
) => {
  const random = new Random(seed)
  const values = random.shuffled([
    ...new Set([...edges, ...targets.flatMap(({ takes }) => takes)]),
    ...Array.from({ length: randomValues }, () => randomValue(random))
  ])
  const sql =
    `SELECT nth(2, split(topic, '/')) AS k, CASE WHEN topic =~ 'raw/+' THEN payload ELSE payload.v END AS v FROM "+/+"`
  const rules = targets.map(({ template }, index) => ({ name: `r${index}`, sql, template, bytes: "raw" as const }))
  await withRulesFor({ ...sink, poolSize: 1 }, rules, async (at, statuses) => {
    await publishAtOnce(
      at,
      values.map((value, k) => typeof value === "string" ? [`json/${k}`, `{"v":${value}}`] : [`raw/${k}`, value])
    )
    const isSettled = () => statuses().every(({ deadLetters, written }) => deadLetters + written === values.length)
    // A long run of refusals shows as a failure in sinks over HTTP, but it does not block them.
    const isBlocked = () => sink.type !== "influx" && statuses().some(({ retried }) => retried > 0)
    await eventually("each result is written or dead-lettered", async () => {
      await delay(200) // The status of so many rules is costly.
      return isSettled() || isBlocked()
    })
    assert.isTrue(isSettled(), statuses().map(({ name, reason }) => reason && `${name}: ${reason}`).join(""))
    const found = await read()
    const errors = targets.flatMap(({ same, takes, template }, index) => {
      const refused = at.broker.extensions.get(MessageRulesService)?.deadLettersOf(`r${index}`) ?? []
      return values.flatMap((value, k) => {
        const stored = found[index]?.get(String(k))
        const reason = refused.find(({ result }) => result.fields["k"] === String(k))?.reason
        const isEqual = stored !== undefined && (stored === null ? value === "null" : same(value, stored))
        const isRight = reason === undefined ? isEqual : stored === undefined && reason !== "" && !takes.includes(value)
        const shown = typeof value === "string" ? value : value.toString("hex")
        return isRight ? [] : [`${template}: ${shown} gives ${JSON.stringify(stored?.toString())} ${reason ?? ""}`]
      })
    })
    assert.deepStrictEqual(errors, [], `seed ${seed}`)
  }, "memory")
}
