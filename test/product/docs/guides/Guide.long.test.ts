// The runner of the guides fails when a page is wrong, and each guide has a test.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as http from "node:http"
import type { AddressInfo } from "node:net"
import * as path from "node:path"
import { expect, onTestFinished } from "vitest"
import { projectRoot } from "../../../support/brokerCommand.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const sample = "test/product/docs/guides/sample.md"

it("runs a page with its files, checks and restarts", canRunGuides, async () => {
  const guide = new Guide(sample)
  assert.notInclude(await guide.run("Restart"), "kept")
  assert.include(await guide.run(), "a/b kept")
  assert.strictEqual((await fetch(`http://127.0.0.1:${await guide.expose(18083)}/api/v1/clients`)).status, 401)
})

it("fails with the first failing command, and with another output", canRunGuides, async () => {
  const guide = new Guide(sample)
  await expect(guide.shell("false | cat\ntouch reached")).rejects.toThrow("ends with 1")
  assert.isFalse(fs.existsSync(path.join(guide.folder, "reached")))
  await expect(guide.shell("emqttd --set no.such=1")).rejects.toThrow("no.such")
  await guide.shell(`eventually() { "$@"; }`)
  await expect(guide.shell("prints yes 'echo no'\ntrue")).rejects.toThrow("expected: yes")
})

it("reaches a server of the test only if that is forwarded", canRunGuides, async () => {
  const server = http.createServer((_, response) => response.end("outside"))
  await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening))
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  const guide = new Guide(sample)
  await expect(guide.shell(`curl -s http://127.0.0.1:${port}`)).rejects.toThrow("ends with 7")
  await guide.forward(8080, port)
  assert.strictEqual(await guide.shell("curl -s http://broker.example.com:8080"), "outside")
})

it("each page of Get started and Guides has a test", () => {
  const tests = fs.globSync("test/product/{docs/guides/,libraries/clientLibraries}*.test.ts", { cwd: projectRoot })
    .map((name) => fs.readFileSync(path.join(projectRoot, name), "utf8")).join("\n")
  const pages = ["docs/start", "docs/guides"].flatMap((part) =>
    fs.readdirSync(path.join(projectRoot, part)).map((name) => `${part}/${name}`)
  )
  const hasCode = (page: string) => fs.readFileSync(path.join(projectRoot, page), "utf8").includes("```")
  assert.deepStrictEqual(pages.filter((page) => hasCode(page) && !tests.includes(`"${page}"`)), [])
})
