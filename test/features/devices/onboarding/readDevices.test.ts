// Files of devices, as people and spreadsheets save them.
import { assert, it } from "@effect/vitest"
import { gzipSync } from "node:zlib"
import { devicesCsv } from "../../../../src/features/devices/onboarding/importFiles.ts"
import { readDevices } from "../../../../src/features/devices/onboarding/readDevices.ts"

const read = (file: string | Uint8Array) => {
  const result = readDevices(Buffer.from(file))
  if ("message" in result) return `${result.line}: ${result.message}`
  return result.rows.map(({ device, error, line }) => error ? `${line}: ${error}` : JSON.parse(JSON.stringify(device)))
}

const plain = `name,password,tags\nküche,5€,"a, b"\n`

const forms: Record<string, string | Uint8Array> = {
  plain,
  "semicolons, a byte order mark and CRLF": "\ufeffName;PASSWORD;Tags\r\nküche;5€;a, b\r\n",
  "UTF-16 with tabs": Buffer.from("\ufeffname\tpassword\ttags\r\nküche\t5€\ta;b\r\n", "utf16le"),
  "sep=": "sep=;\nname;password;tags\nküche;5€;a,b\n",
  "a title and empty rows": "Devices, site A;;\n;;\nUser name;Password;Tag\n;;\nküche;5€;a,b\n;;\n",
  gzip: gzipSync(plain)
}

it.each(Object.keys(forms))("reads %s", (form) => {
  assert.deepStrictEqual(read(forms[form] ?? ""), [{ name: "küche", password: "5€", tags: ["a", "b"] }])
})

it("says what is wrong, and where", () => {
  const expected: ReadonlyArray<readonly [string | Uint8Array, RegExp]> = [
    ["PK\x03\x04", /^1: .*Save As/],
    ["a,b\n", /^1: no column has the heading "name"/],
    ["name\n" + "a\n".repeat(20_001), /at most 20,000 devices/],
    ["name,tags\na,b\nname,tags", /3: the header is there again/],
    ["```csv\nname\na\n```", /4: this line ends a block of Markdown/],
    ["name,user\na,b", /^1: two columns mean name/],
    ["name\n\n1.23E+11", /^3: name is a number that a spreadsheet has shortened/],
    ["name,password\na,b ", /^2: password begins or ends with a space/],
    ["name,password\na,b,c", /^2: field 3 has no column/],
    [Buffer.concat([Buffer.from("name\nü\n"), Buffer.from("gr\xfcn", "latin1")]), /^3: not in UTF-8/],
    [Buffer.from("name;password\nk\xfcche;5\x80", "latin1"), /^2: not in UTF-8.*Windows-1252.*"CSV UTF-8"/],
    ['name,password\n"a\nb",c\nd,e"f', /^4: field 2 has a quote/],
    ['name,password\n"a""",c\n\nb, d', /,4: password begins or ends with a space/],
    [gzipSync(Buffer.alloc(5_000_000)), /more than 4 MiB/]
  ]
  for (const [file, message] of expected) assert.match(String(read(file)), message)
})

it("reads its own output unchanged, also what looks like a formula", () => {
  const devices = [{ name: "=a ", password: `-1,"ü"`, topics: ["a/#", "b/+"], note: "" }, {
    name: "@b",
    topics: [],
    password: "007",
    note: "x\ny"
  }]
  for (const separator of [",", ";"]) assert.deepStrictEqual(read(devicesCsv(devices, separator)), devices)
})

it("takes the login from a column of ids, and lets a mapping decide", () => {
  const file = "Device ID,Name,Passwort,Room\nth-1,Freezer 1,x,cellar"
  assert.deepStrictEqual(read(file), [{ name: "th-1", password: "x", display_name: "Freezer 1" }])
  const mapped = (heading, meaning) => readDevices(Buffer.from(file), "operator", [{ heading, meaning }])
  const meanings = (heading, meaning) => mapped(heading, meaning).columns.map((one) => one.meaning).join()
  assert.equal(meanings("room", "tags"), "name,display_name,password,tags")
  assert.equal(meanings("Name", "name"), "ignore,name,password,ignore")
  assert.equal(mapped("Raum", "tags").message, 'no column has the heading "Raum".')
  const unknown = readDevices(Buffer.from("Site A\nSerial;Key\n1;2"))
  assert.deepStrictEqual(unknown.columns.map(({ heading }) => heading), ["Serial", "Key"])
})
