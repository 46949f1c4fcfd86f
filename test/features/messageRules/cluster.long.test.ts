// Rules and plugins in a cluster of real processes: only the node of the publisher runs them, and a node that leaves gives
// its stored results to another one.
import { assert, it } from "@effect/vitest"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { NodeFarm } from "../../cluster/ClusterNode.ts"
import { Publisher, Subscriber } from "../../product/crash/clients.ts"
import { eventually } from "../../support/eventually.ts"
import { withService } from "./withService.ts"

const settingsOf = (url: string, plugins: string): string => `
[message_rules.r]
sql = 'SELECT payload, node FROM "load/#"'
sink = "web"
template = "\${node} \${payload}"
[sinks.web]
type = "http"
url = "${url}"
timeout = "1m"
retry_min = "100ms"
retry_max = "100ms"
[plugins]
directory = ${JSON.stringify(plugins)}
time_limit = "30s"
`

const plugin =
  `export default { api: 1, topics: ["load/#"], hooks: { onMessage: (m) => ({ payload: m.text() + "!" }) } }`

it("each message passes rules and plugins once, and stored results outlast a node that leaves", () => {
  const written = new Set<string>()
  let isAway = true
  return withService(({ body }, response) => {
    if (!isAway) written.add(body)
    response.writeHead(isAway ? 503 : 200).end()
  }, async (url) => {
    const farm = new NodeFarm()
    const [atA, atB, subscriber] = [new Publisher("a", 1), new Publisher("b", 1), new Subscriber("s")] as const
    try {
      const [settings, plugins] = [join(farm.directory, "rules.toml"), join(farm.directory, "plugins")]
      mkdirSync(plugins)
      writeFileSync(join(plugins, "p.js"), plugin)
      writeFileSync(settings, settingsOf(url, plugins))
      const a = await farm.start("a@test", "--config", settings)
      const b = await farm.start("b@test", "--config", settings, "--cluster", a.address)
      await Promise.all([a.linkedTo(b.name), b.linkedTo(a.name)])
      await Promise.all([subscriber.connect(a.door), atA.connect(a.door), atB.connect(b.door)])
      await subscriber.subscribe("load/#", 1)
      await b.knowsRoutesOf(a)
      for (const publisher of [atA, atB, atB]) publisher.one()
      assert.isTrue(await subscriber.seen(["a:1!", "b:1!", "b:2!"], 60_000))
      await atB.idle()

      assert.strictEqual((await b.ctl("cluster", "leave")).code, 0)
      await b.kill()
      atA.one()
      await atA.idle()
      isAway = false
      await eventually("four results are written", () => written.size >= 4)
      assert.deepEqual([...written].toSorted(), ["a@test a:1!", "a@test a:2!", "b@test b:1!", "b@test b:2!"])
      assert.include(JSON.parse((await a.ctl("message-rules", "show", "r", "--json")).stdout), { matched: 2 })
    } finally {
      for (const { client } of [atA, atB, subscriber]) client?.drop()
      farm.close()
    }
  })
})

it("an acknowledgement at another node names its message", () => {
  const rows: Array<Record<string, string>> = []
  return withService(({ body }, response) => {
    rows.push(JSON.parse(body))
    response.writeHead(200).end()
  }, async (url) => {
    const farm = new NodeFarm()
    const [publisher, subscriber] = [new Publisher("b", 1), new Subscriber("s")] as const
    try {
      const settings = join(farm.directory, "rules.toml")
      const sql = `SELECT id, message_id, event, node FROM "load/#", "$events/message_acked"`
      writeFileSync(
        settings,
        `[message_rules.r]\nsql = '${sql}'\nsink = "web"\n[sinks.web]\ntype = "http"\nurl = "${url}"\n`
      )
      const a = await farm.start("a@test", "--config", settings)
      const b = await farm.start("b@test", "--config", settings, "--cluster", a.address)
      await eventually(
        "the version of the cluster has risen",
        async () => JSON.parse((await b.ctlInProcess("cluster", "status", "--json")).stdout).version.number === 3
      )
      await Promise.all([subscriber.connect(a.door), publisher.connect(b.door)])
      await subscriber.subscribe("load/#", 1)
      await b.knowsRoutesOf(a)
      for (const _ of [1, 2, 3]) publisher.one()
      await eventually("three messages and their acknowledgements", () => rows.length === 6)
      const at = (node: string) => rows.filter((row) => row.node === node)
      assert.sameMembers(at("a@test").map((row) => row.message_id), at("b@test").map(({ id }) => id))
      assert.lengthOf(at("b@test"), 3)
    } finally {
      for (const { client } of [publisher, subscriber]) client?.drop()
      farm.close()
    }
  })
})
