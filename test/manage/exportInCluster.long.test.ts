// The export of chosen fields over the history of two nodes.
import { assert, it } from "vitest"
import { run } from "../cli/EmqttdProcess.ts"
import { ApiClient, withHttp } from "../cluster/ApiClient.ts"
import { BrokerCluster } from "../cluster/BrokerCluster.ts"
import { publishAll, withStream } from "../broker/stream/reading.ts"
import { basic } from "../support/httpBroker.ts"

it("has one head and the rows of all nodes in order, and names a node that is away", async ({ onTestFinished }) => {
  const cluster = new BrokerCluster((settings) => withStream()(withHttp(settings)))
  onTestFinished(() => cluster.stop())
  const nodes = await cluster.start("a", "b")
  const urls = nodes.map(({ broker }) => new ApiClient(broker).url)
  for (let round = 0; round < 4; round++) {
    const sensor = await nodes[round % 2].connect(5, { clientId: "sensor" })
    await publishAll(sensor, "t/Küche", [`{"t":${round}.5}`])
    await sensor.disconnect()
  }
  const exported = async (url: string) => {
    const query = new URLSearchParams([["column", "t/Küche#t"], ["column", "t/door"]])
    const headers = { ...basic("administrator:secret"), "emqttd-gaps": "append" }
    const response = await fetch(`${url}/api/v1/streams/s/export?${query}`, { headers })
    return { response, lines: (await response.text()).split("\r\n") }
  }
  for (const url of urls) {
    const { lines } = await exported(url)
    assert.deepStrictEqual(lines.slice(0, -1).map((line) => line.split(",")[1]), [
      `"t/Küche t"`,
      "0.5",
      "1.5",
      "2.5",
      "3.5"
    ])
  }
  await cluster.kill("b")
  const { lines, response } = await exported(urls[0])
  assert.deepStrictEqual(lines.slice(1, -1).map((line) => line.split(",")[1]), ["0.5", "2.5"])
  assert.strictEqual(JSON.parse(response.headers.get("emqttd-missing"))[0].node, "b")
  const { code, stderr } = await run([
    "ctl",
    "streams",
    "export",
    "s",
    "--url",
    urls[0],
    "--key",
    "administrator:secret"
  ])
  assert.match(`${code} ${stderr}`, /^69 emqttd: the messages of b are missing: [^\n]+\n$/)
})
