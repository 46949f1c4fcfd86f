// The payloads that give the rules of the manual the most work, for pauses.ts.

export interface RuleLoad {
  readonly title: string
  readonly settings: ReadonlyArray<string>
  /** Returns a payload of about this many bytes. */
  readonly payload: (bytes: number) => string
  readonly topic?: string
}

const toFile = (sql: string, ...more: ReadonlyArray<string>): ReadonlyArray<string> => [
  "[message_rules.r]",
  `sql = '''${sql}'''`,
  ...more,
  `sink = "log"`,
  "[sinks.log]",
  `type = "file"`,
  `path = "out.jsonl"`
]

/** Joins parts with commas until they have this many bytes. */
const filling = (bytes: number, part: (n: number) => string): string => {
  const parts: Array<string> = []
  for (let length = 0; length < bytes; length += (parts.at(-1)?.length ?? 0) + 1) parts.push(part(parts.length))
  return parts.join(",")
}

/** Each new key makes the runtime create a new shape of object. */
const newKeys = (bytes: number): string => `[${filling(bytes, (n) => `{"${n.toString(36)}_":0}`)}]`

const warm = `SELECT payload.temp AS temp, clientid, timestamp FROM "sensors/#"`
const each = `FOREACH payload.sensors AS s DO s.id AS id, payload.device AS device FROM "sensors/#"`
const sensors = (element: string): string => `"sensors":[${Array(10_000).fill(element).join(",")}]`

export const ruleLoads: Readonly<Record<string, RuleLoad>> = {
  ruleKeys: {
    title: "a rule selects objects that all have other keys",
    settings: toFile(warm),
    payload: (bytes) => `{"temp":${newKeys(bytes)}}`
  },
  ruleNumbers: {
    title: "a rule selects numbers that no double holds",
    settings: toFile(warm),
    payload: (bytes) => `{"temp":[${filling(bytes, (n) => n % 2 === 0 ? "1e400" : "[1e-400]")}]}`
  },
  ruleLists: {
    title: "a rule selects nested lists, and its last byte is wrong",
    settings: toFile(warm),
    payload: (bytes) => `{"temp":[${filling(bytes, () => `${"[".repeat(29)}${"]".repeat(29)}`)}]]`
  },
  ruleEach: {
    title: "FOREACH over 10,000 texts, with a long topic",
    settings: toFile(each),
    topic: `sensors/${"a".repeat(60_000)}`,
    payload: (bytes) => `{"device":"d",${sensors(`"{"`)},"more":${newKeys(bytes - 40_000)}}`
  },
  ruleRepeat: {
    title: "FOREACH repeats as much in 10,000 results as it may",
    settings: toFile(each),
    payload: (bytes) =>
      `{"device":[${filling(190 + bytes / 5_200, () => "[]")}],${sensors("1")},"more":"${"a".repeat(bytes - 25_000)}"}`
  },
  ruleSquare: {
    title: "FOREACH would repeat the whole payload in 10,000 results",
    settings: toFile(each),
    payload: (bytes) => `{"device":${newKeys(bytes - 20_000)},${sensors("1")}}`
  },
  ruleRepublish: {
    title: "a rule publishes all fields of a message of control characters",
    settings: ["[message_rules.r]", `sql = 'SELECT * FROM "sensors/#"'`, `publish_topic = "copy"`],
    payload: (bytes) => "\u0001".repeat(bytes)
  }
}
