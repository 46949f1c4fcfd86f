// Rules and plugins with --workers 2. Only the worker of the publisher runs them, although both workers get the message.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { expect, it, onTestFinished } from "vitest"
import type { ClusterStatus } from "../../../src/manage/cluster/api.ts"
import { run } from "../../cli/EmqttdProcess.ts"
import { WorkerNode } from "../../cli/WorkerNode.ts"
import { eventually } from "../../support/eventually.ts"
import { withService } from "./withService.ts"

const plugin = `export default { api: 1, topics: ["t"], hooks: { onMessage: (m) => ({ payload: m.text() + "!" }) } }`

const settings = (folder: string, url: string) => `
[plugins]
directory = ${JSON.stringify(folder)}
time_limit = "60s"
[message_rules.messages]
sql = 'SELECT payload FROM "t"'
sink = "web"
[message_rules.clients]
sql = 'SELECT sockname FROM "$events/client_connected"'
sink = "web"
[sinks.web]
type = "http"
url = "${url}"
timeout = "2m"
`

/** True if each worker has the routes of the other one. A SUBACK does not wait for that. */
const haveSameRoutes = async ({ directory }: WorkerNode): Promise<boolean> => {
  const routesAt = async (folder: string): Promise<string> => {
    const socket = path.join(directory, folder, "emqttd.sock")
    const { stdout } = await run(["ctl", "cluster", "status", "--json", "--socket", socket])
    const { members }: ClusterStatus = JSON.parse(stdout)
    return members.map(({ name, routes_digest }) => `${name} ${routes_digest}`).sort().join()
  }
  return await routesAt(".") === await routesAt("worker-2")
}

it(
  "workers run rules and plugins once for each message, and ctl reaches all of them",
  () =>
    withService((_, response) => void response.end(), async (url, seen) => {
      const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-rules-"))
      onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }))
      fs.writeFileSync(path.join(folder, "mark.js"), plugin)
      fs.writeFileSync(path.join(folder, "settings.toml"), settings(folder, url))
      const node = await WorkerNode.start("--config", path.join(folder, "settings.toml"))
      onTestFinished(() => node.close())
      const clients = await node.spread()
      for (const client of clients) await client.subscribe("t", 0)
      await eventually("the workers know all subscriptions", () => haveSameRoutes(node))
      const expected = clients.map(() => JSON.stringify({ sockname: `127.0.0.1:${node.port}` }))
      const publishAll = async (added: string) => {
        for (const [index, publisher] of clients.entries()) {
          publisher.send({ cmd: "publish", topic: "t", payload: `${index}`, qos: 0, retain: false, dup: false })
          for (const client of clients) {
            expect(String((await client.receive("publish")).payload)).toBe(`${index}${added}`)
          }
          expected.push(JSON.stringify({ payload: `${index}${added}` }))
        }
      }
      await publishAll("!")
      expect((await node.ctl("plugins", "unload", "mark")).code).toBe(0)
      await publishAll("")
      await eventually("the service has all results", () => seen.length >= expected.length)
      const { stdout } = await node.ctl("message-rules", "show", "messages", "--json")
      expect(JSON.parse(stdout)).toMatchObject({ matched: 2 * clients.length })
      expect(seen.map(({ body }) => body).sort()).toEqual(expected.sort())
    })
)
