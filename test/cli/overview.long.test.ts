// The commands of `emqttd ctl` that print what the dashboard shows.
import { assert, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { brokerProgram } from "../support/brokerCommand.ts"

it("ctl prints load, concerns, the log, and topics from before the first look", async (context) => {
  const { connect, folder, stop } = await startBroker(
    `authorization.sources = [{ type = "toml", path = "rules.toml" }]`,
    {
      "rules.toml": `[[rules]]\neffect = "deny"\ntopics = ["plant/denied"]`
    }
  )
  context.onTestFinished(stop)
  const ctl = (words: string) =>
    execFileSync(brokerProgram.command, [...brokerProgram.args, "ctl", ...words.split(" "), "--data", "data"], {
      cwd: folder,
      encoding: "utf8"
    })
  let client
  for (let round = 0; round < 4; round++) client = await connect("pump")
  client.publish("plant/denied", "1")
  await client.publishAsync("plant/boiler", "81", { qos: 1 })
  assert.match(ctl("topics tree plant"), /^TOPIC.*\nplant\/boiler +0 +0.0 +no\n$/)
  assert.match(ctl("alerts list"), /^ +pump +3 connections lost/m)
  assert.match(ctl("load"), /^clients +1\n/)
  assert.match(ctl("log show"), /info +emqttd \S+ is ready.*warning +message denied .*plant\/denied/s)
})
