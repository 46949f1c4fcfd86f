// The Helm chart, checked by Helm alone. chart.release.test.ts adds a real API server.
import packageJson from "../../../package.json" with { type: "json" }
import { assert, describe, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { programAt } from "../../support/serverProcess.ts"
import { decoded } from "./decoded.ts"
import { instruction } from "./environmentOf.ts"
import { chart } from "./Release.ts"

/** Helm sees no cluster of the user. */
const helm = (...args: ReadonlyArray<string>): string =>
  execFileSync("helm", args, { env: { PATH: process.env["PATH"], KUBECONFIG: "/dev/null" }, encoding: "utf8" })

it("the chart has the version of the broker, and the user of the image", () => {
  const read = (file: string) => fs.readFileSync(path.join(chart, file), "utf8")
  assert.include(read("Chart.yaml"), `version: ${packageJson.version}\nappVersion: "${packageJson.version}"\n`)
  assert.include(read("values.yaml"), `runAsUser: ${/--gid (\d+)/.exec(instruction("RUN"))?.[1]}\n`)
})

describe.skipIf(programAt("helm") === undefined)("the chart", () => {
  it("passes the linter of Helm", () => {
    assert.include(helm("lint", "--strict", chart), "0 chart(s) failed")
  })

  it.each([["Deployment", false], ["StatefulSet", true]])(
    "gives its %s settings that the broker accepts",
    (kind, isCluster) => {
      const manifests = helm(
        "template",
        "demo",
        chart,
        "--set",
        `cluster.enabled=${isCluster},settings.log.format=json`
      )
      assert.include(manifests, `\nkind: ${kind}\n`)
      assert.include(manifests, isCluster ? "path: /readyz\n" : "path: /readyz?exclude=store\n")
      const [, file = ""] = /^ {2}emqttd\.toml: \|\n((?: {4}.*\n)+)/m.exec(manifests) ?? []
      assert.strictEqual(decoded(file).log.format, "json")
    }
  )
})
