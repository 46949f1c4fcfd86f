// The user import reads files as spreadsheets save them, or refuses them with line and cause.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { csvUsers, readImport } from "../../../../src/features/compat/emqxApi/readImport.ts"
import { tableOf } from "../../../../src/features/compat/emqxApi/rules.ts"
import { readForm } from "../../../../src/manage/web/publish/formerPublish.ts"
import { assertCostBelow } from "../../../support/cost.ts"

/** Returns the users, or the message of the refusal. */
const read = (content: string | Buffer, fileName?: string) => {
  const bytes = new Uint8Array(Buffer.from(content))
  const form = new FormData()
  form.set("filename", new Blob([bytes]), fileName ?? "")
  const request = new Request("http://localhost/", { method: "POST", body: fileName === undefined ? bytes : form })
  return Effect.runPromise(
    Effect.match(readImport({ request, query: new URLSearchParams() }), {
      onFailure: ({ message }): unknown => message,
      onSuccess: (users) => users
    })
  )
}

const users = [
  { user_id: "Jürgen", password: `a,b;"c`, is_superuser: true },
  { user_id: "007", password: "x y", is_superuser: false }
]
const table = (separator: string, yes = "TRUE", no = "FALSE") =>
  [["user_id", "password", "is_superuser"], ["Jürgen", `"a,b;""c"`, yes], ["007", "x y", no]]
    .map((row) => `${row.join(separator)}\r\n`).join("")

describe("an import of users", () => {
  it.each([
    ["commas", table(",")],
    ["a byte-order mark and semicolons", `\ufeff${table(";", "WAHR", "FALSCH")}`],
    ["UTF-16 and tabs", Buffer.from(`\ufeff${table("\t")}`, "utf16le")],
    ["a line that names the separator", `sep=;\r\n${table(";", "1", "")}`],
    ["empty rows", `\r\n;;\r\n${table(";").replaceAll("\r\n", "\r\n\r\n")};;\r\n`],
    ["the line ends of old Macs, and none at the end", table(",").replaceAll("\r\n", "\r").trimEnd()],
    ["other columns", `"Note","Is Superuser","Password","User ID",\n"a\nb",true,"a,b;""c",Jürgen,\n,false,x y,007`],
    ["JSON in UTF-16", Buffer.from(`\ufeff${JSON.stringify(users)}`, "utf16le")]
  ])("reads %s", async (_, content) => {
    assert.deepStrictEqual(await read(content), users)
    assert.deepStrictEqual(await read(content, "users.txt"), users)
  })

  const head = "user_id,password,is_superuser\n\nann,s3cret,true\n"
  it.each([
    [Buffer.from(`${head}J\xfcrgen,s3cret,`, "latin1"), /Line 4: .*Windows-1252/],
    [`${head}bob,s3cret,x`, /Line 4: is_superuser must be/],
    [`${head}bob,a,s3cret,true`, /Line 4: field 4 has no column/],
    [`${head}bob`, /Line 4: an empty password/],
    [`${head}bob, s3cret`, /Line 4: password begins or ends with a space/],
    [`${head}8.61234E+14,s3cret`, /Line 4: user_id is a number/],
    [`${head}bob,"s3cret\neve,x`, /Line 4: field 2 has a quote/],
    [`${head}bob,"s3"cret`, /Line 4: field 2 has a quote/],
    [`My users\n${head}`, /Line 1: the first row must name/],
    ["user_id,password,superuser\nann,s3cret,true", /Line 1: column 3 must have the name is_superuser/],
    [`[\n{"user_id": "ann", "password": s3cret}]`, /Line 2: not valid JSON/]
  ])("refuses a file with line and cause (%#)", async (content, cause) => {
    const message = String(await read(content, "users.csv"))
    assert.match(message, cause)
    assert.notInclude(message, "s3cret")
  })
})

it.each([
  ["rows", (size: number) => csvUsers(`user_id,password\n${"a,b\n".repeat(size)}`)],
  ["columns", (size: number) => csvUsers(`user_id,password${",c".repeat(size)}\n${"a,b\n".repeat(size)}`)],
  ["quotes", (size: number) => csvUsers(`user_id,password\n"${'""'.repeat(size)}`)],
  ["fields of a form", (size: number) => readForm(Buffer.from(`topic=${"%41+%".repeat(size)}`), ["topic"])],
  [
    "open placeholders in a rule",
    (size: number) =>
      tableOf({ topic: "${".repeat(size), permission: "allow", action: "all" }, { kind: "all", name: "" })
  ]
])(
  "the time for many %s grows with their number",
  (_, run) => assertCostBelow(30, () => void run(2_000), () => void run(20_000))
)
