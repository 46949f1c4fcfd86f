// No endpoint shows a tenant what others have, or lets it change that. A new endpoint is covered at once.
import { assert, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { declarationOf } from "../../../src/manage/endpoint.ts"
import { WorkerNode } from "../../cli/WorkerNode.ts"
import { skipUnless } from "../../support/applicable.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"
import { ok, prepareWalk, type Site, walkSettings } from "./walkApi.ts"
import { features } from "../../../src/app/features.ts"
import { loadDefinition } from "../../../src/manage/resources.ts"

const { api: Api } = await loadDefinition(features)

const startAlone = async (): Promise<Site> => {
  const broker = await startHttpBroker(fromToml("", walkSettings))
  onTestFinished(broker.stop)
  return { url: broker.url, operator: broker.as.administrator, connect: (options) => broker.connect(5, options) }
}

const checkIsolation = async (site: Site) => {
  const { checkWitnesses, influences, notClosed, open, own, walk } = await prepareWalk(site)
  assert.isAbove(open.length, 40)
  assert.deepStrictEqual(await notClosed(), [])
  assert.deepStrictEqual(await influences(), [])
  assert.strictEqual((await ok(site, own.as, "GET /sessions")).total, 4)
  assert.deepStrictEqual(await walk(open), [])
  await checkWitnesses()
  // The requests had an effect within the tenant.
  assert.isBelow((await ok(site, own.as, "GET /sessions")).total, 2)
}

it("a tenant's administrator sees and changes nothing of others", async () => {
  await checkIsolation(await startAlone())
})

it("the same holds with workers", async (context) => {
  skipUnless(context, process.platform === "linux", "workers are tested on Linux")
  const port = await freePort()
  const settings = Object.entries({ ...walkSettings, "http.enabled": true, "http.port": port })
  const node = await WorkerNode.start(...settings.flatMap(([key, value]) => ["--set", `${key}=${value}`]))
  onTestFinished(() => node.close())
  const { secret } = JSON.parse((await node.ctlInProcess("keys", "add", "root", "--json")).stdout)
  await checkIsolation({
    url: `http://127.0.0.1:${port}`,
    operator: basic(`root:${secret}`),
    connect: ({ clientId = "", ...options }) => node.connect(clientId, options)
  })
})

it("the walk finds an endpoint that is opened without scoping", async () => {
  const { operations, walk } = await prepareWalk(await startAlone())
  const opened = (id: string) => {
    const [group = "", name = ""] = id.split(".")
    const declaration = Object.assign(declarationOf(Api.groups[group].endpoints[name]), { forTenants: "Not at all." })
    onTestFinished(() => void Object.assign(declaration, { forTenants: undefined }))
    return operations.filter(({ operation }) => operation.operationId === id)
  }
  assert.match((await walk(opened("bans.list"))).join("\n"), /^leak in GET \/api\/v1\/bans/)
  assert.match((await walk(opened("tenants.change"))).join("\n"), /change of tenants/)
})
