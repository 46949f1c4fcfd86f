// A value stays in its field in each format: in forms, XML, headers, addresses and CSV.
import { assert, describe, it } from "@effect/vitest"
import { Redacted } from "effect"
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { SinkSettings } from "../../../../src/features/messageRules/settings/sinks.ts"
import { bodyWriter, filledHeader } from "../../../../src/features/messageRules/sinks/http/httpTemplates.ts"
import type { Value, ValueMap } from "../../../../src/features/messageRules/sql/Value.ts"
import { withService } from "../withService.ts"
import { reasonsOf, verdictOf, writeOnce } from "./withSink.ts"

/** Returns the body that a web service gets, or "data" if the result is refused. */
const bodyFor = async (type: string, template: string, v: Value) => {
  let body = ""
  await withService((_, response) => response.end(), async (url, seen) => {
    const failure = await writeOnce(
      { type: "http", url, headers: [Redacted.make(`Content-Type: ${type}`)] },
      template,
      { v }
    )
    body = seen[0]?.body ?? verdictOf(failure)
  })
  return body
}

describe("a value in a request", () => {
  it("is one field of a form", async () => {
    const v = `1+1 & b="2"\n%`
    const form = "application/x-www-form-urlencoded; charset=utf-8"
    const fields = new URLSearchParams(await bodyFor(form, 'a=${v}&b=1&json={"t": "${v}", "u": ${v}}', v))
    assert.deepStrictEqual([...fields.keys()], ["a", "b", "json"])
    assert.deepStrictEqual([fields.get("a"), JSON.parse(fields.get("json") ?? "")], [v, { t: v, u: v }])
    assert.strictEqual(await bodyFor(form, "a=${v}", Uint8Array.of(0xfa, 0)), "a=%FA%00")
    assert.strictEqual(await bodyFor(form, "a=${v}", "\ud800"), "data")
    assert.strictEqual(await bodyFor(form, "${v}", "a=1&b=2"), "a=1&b=2")
    assert.strictEqual(await bodyFor(form, "", "&b=2"), `{"v":"\\u0026b=2"}`)
  })

  it("is text in XML, JSON, CSV and a part of a multipart body", async () => {
    const part = '--B\r\nContent-Disposition: form-data; name="a"\r\n\r\n${v}\r\n--B--'
    for (
      const [type = "", template = "", v = "", body] of [
        ["text/xml", '<a b="${v}">${v}</a>', `"/><&`, `<a b="&quot;/&gt;&lt;&amp;">&quot;/&gt;&lt;&amp;</a>`],
        ["application/soap+xml", "<a><![CDATA[${v}]]></a>", "]]>", "<a><![CDATA[]]>]]&gt;<![CDATA[]]></a>"],
        ["application/xml", "<a>${v}</a>", "\u0001", "data"],
        ["application/json", '"at ${v}"', `"`, `"at \\""`],
        ["application/json", "alarm in ${v}", "hall 1", "alarm in hall 1"],
        ["text/csv", "name,n\r\n${v},1\r\n", "=a,b", `name,n\r\n"'=a,b",1\r\n`],
        ["multipart/form-data; boundary=B", part, `"a"\r\n`, part.replace("${v}", `"a"\r\n`)],
        ["multipart/form-data; boundary=B", part, "\r\n--B\r\n", "data"]
      ]
    ) assert.strictEqual(await bodyFor(type, template, v), body, template)
  })

  it("is the body with all its bytes", () => {
    const v = Buffer.from("0103ff00fab8", "hex")
    assert.deepStrictEqual(bodyWriter({ texts: ["", ""], paths: [["v"]] }, "", false)({ v }), v)
  })

  it("adds no cookie, keeps its spaces in a header, and leaves no level of the path empty", () =>
    withService((_, response) => response.end(), async (url, seen) => {
      const headers = ["Cookie: a=${v}; b=1", "X-V: ${v}"].map((one) => Redacted.make(one))
      const failure = await writeOnce({ type: "http", url: `${url}/a/\${v}/b`, headers }, "", { v: null }, {
        v: " 5%; b=🙂"
      }, { v: "x".repeat(100_000) })
      assert.deepStrictEqual(reasonsOf(failure).map(([index]) => index), [0, 2])
      assert.deepStrictEqual(seen.map((one) => [one.headers.cookie, one.headers["x-v"]]), [
        ["a=%205%25%3B%20b=%F0%9F%99%82; b=1", "%205%25; b=%F0%9F%99%82"]
      ])
    }))

  it("keeps its spaces in a header that is a sentence, and adds no element to a list", () => {
    const header = { texts: ["Heat in ", ", please check"], paths: [["v"]] }
    assert.strictEqual(filledHeader(header, { v: "hall 1,2" }), "Heat in hall 1%2C2, please check")
  })
})

describe("a file of CSV", () => {
  /** Each batch is written by a new sink, as after a restart. Returns the files, the newest first. */
  const filesOf = async (
    given: Partial<SinkSettings>,
    template: string,
    ...batches: ReadonlyArray<ReadonlyArray<ValueMap>>
  ) => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-csv-"))
    try {
      const sink = { ...given, type: "file", path: join(folder, given.path ?? "out") } as const
      const verdicts: Array<string> = []
      for (const rows of batches) verdicts.push(verdictOf(await writeOnce(sink, template, ...rows)))
      return { verdicts, texts: readdirSync(folder).toSorted().map((name) => readFileSync(join(folder, name), "utf8")) }
    } finally {
      rmSync(folder, { recursive: true })
    }
  }

  it("gets no column, row or formula from a value of a template", async () => {
    for (
      const [given, template, a, line] of [
        [{ path: "a.CSV" }, "${a},at ${b}", `=1+1,"x"\ny`, `"'=1+1,""x""\ny",at -5\n`],
        [{ path: "a.csv" }, '"${a}";${b};', `@a"`, `"'@a""";-5;\n`],
        [{ path: "a.csv" }, "${a}", "-2+3", "'-2+3\n"],
        [{ path: "a.csv" }, "${a},${b}", "x;=1;-2,5\n@y", `"x;'=1;-2,5\n'@y",-5\n`],
        [{ path: "a.csv" }, "${a};${b}", "[1,-2],=3", `"[1,-2],'=3";-5\n`],
        [{ path: "a.log" }, "${a}\t${b}", "a\tb", `"a\tb"\t-5\n`],
        [{ path: "a.log" }, "${a}, and ${b}", "=a,b", "=a,b, and -5\n"],
        [{ path: "a.csv", format: "text" }, "${a},${b}", "1,2", "1,2,-5\n"]
      ] as const
    ) assert.deepStrictEqual((await filesOf(given, template, [{ a, b: -5 }])).texts, [line], template)
  })

  it("has the names of the fields once in each file, and keeps its columns", async () => {
    const first = [{ "a,b": "x", n: 1811234567890123457n }]
    const { texts, verdicts } = await filesOf({ format: "csv" }, "", first, [{ n: 2, "a,b": [1] }, { other: 1 }, {
      n: 3
    }])
    assert.deepStrictEqual(texts, [`"a,b",n\nx,1811234567890123457\n[1],2\n,3\n`])
    assert.deepStrictEqual(verdicts, ["written", "data"])
    const rotated = await filesOf({ format: "csv", maxFileBytes: 10 }, "", [{ n: 1234567890 }], [{ n: 2 }])
    assert.deepStrictEqual(rotated.texts, ["n\n2\n", "n\n1234567890\n"])
  })
})
