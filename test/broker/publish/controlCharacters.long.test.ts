import { assert, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import { runInProcess } from "../../cli/runInProcess.ts"
import { get } from "../../manage/config/calls.ts"
import { needs } from "../../support/applicable.ts"
import { eventually } from "../../support/eventually.ts"
import { publishUnchecked } from "../../support/publishUnchecked.ts"
import { usingBroker } from "./rewriteBroker.ts"

it(
  "retained control characters reach no strict subscriber, and the alert's commands delete them",
  needs("bash"),
  () =>
    usingBroker({}, async (at) => {
      const topics = ["home/cellar\t", "-it's `a`\\\n", "ä/\x85\uffff0"]
      for (const topic of [...topics, "home/hall"]) publishUnchecked(at, { topic, retain: true })
      publishUnchecked(at, { topic: "noted", retain: true, properties: { userProperties: [["note", "a\nb"]] } })
      await eventually("all are retained", () => at.broker.services.retainer.count === 5)
      const [strict, tolerant] = [await at.connect(5), await at.connect(4)]
      await strict.subscribe("#")
      await strict.receive("publish", { topic: "home/hall" })
      await tolerant.subscribe("home/cellar\t")
      await tolerant.receive("publish", { topic: "home/cellar\t" })
      const texts: Array<string> = []
      JSON.stringify(await get(at, "attention"), (_, value) => (typeof value === "string" && texts.push(value), value))
      const commands = new Set(texts.join().match(/(?<=`emqttd ctl )retained [^`]+/g))
      assert.strictEqual(commands.size, 8)
      for (const command of commands) {
        const words = execFileSync("bash", ["-c", `printf '%s\\0' ${command}`], { encoding: "utf8" }).split("\0")
        const data = ["--data", at.broker.services.settings.node.dataDir]
        const { code, stderr, stdout } = await runInProcess(["ctl", ...data, ...words.slice(0, -1)])
        assert.strictEqual(code, 0, `${command}: ${stderr}`)
        assert.match(stdout, command.startsWith("retained show") ? /stored/ : /^deleted/)
      }
      assert.deepStrictEqual([...at.broker.services.retainer.topics()], ["home/hall"])
      await strict.receive("publish", { topic: "noted", payload: "" })
      await strict.expectNothing()
      assert.notInclude(JSON.stringify(await get(at, "attention")), "control character")
    })
)
