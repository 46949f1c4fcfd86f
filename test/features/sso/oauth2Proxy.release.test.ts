// The real oauth2-proxy and nginx in front of a broker, with the settings of docs/reference/proxy-login.md.
import { spawn } from "node:child_process"
import { randomUUID } from "node:crypto"
import * as fs from "node:fs"
import * as path from "node:path"
import { text } from "node:stream/consumers"
import { assert, it } from "vitest"
import { FreshNode } from "../../dashboard/FreshNode.ts"
import { nginxMissing, startNginx } from "../../dashboard/nginx.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { begin, send } from "../../support/browserLogin.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { OidcProvider } from "../../support/OidcProvider.ts"
import { condaProgram, ended } from "../../support/serverProcess.ts"

const program = condaProgram("oauth2-proxy", "oauth2-proxy")
const missing = program === undefined ? "oauth2-proxy is missing: .ci/run --release --install" : nginxMissing

const manual = fs.readFileSync(path.join(projectRoot, "docs/reference/proxy-login.md"), "utf8")
const block = (kind: string, part = manual): string => part.split("```" + kind)[1]!.split("```")[0]!
const section = manual.slice(manual.indexOf("### nginx with oauth2-proxy"))

const cookieOf = ({ headers }) => headers["set-cookie"].map((line) => line.split(";")[0]).join("; ")

it("oauth2-proxy logs people in, behind nginx and as the proxy itself", async ({ onTestFinished, skip }) => {
  skip(missing !== undefined, missing)
  const provider = await OidcProvider.start({ hasOpaqueAccessTokens: true })
  const [node, port] = [await FreshNode.make(), await freePort(3)]
  onTestFinished(async () => void await Promise.all([node.remove(), provider.stop()]))
  const [behindNginx, behindProxy, ofProxy] = [`${port}`, `${port + 1}`, `${port + 2}`]
  // So many groups need a second cookie.
  const others = Array.from({ length: 30 }, () => randomUUID())
  provider.users.set("ann", { groups: [...others, "ops"] }).set("bob", { groups: ["staff"] })

  const [, name, groups] = /^\| oauth2-proxy \| `(.*?)` \| `(.*?)`/m.exec(manual)!
  const direct = block("toml").replace(".proxy]", ".direct]").replace("Remote-User", name!)
    .replace("Remote-Groups", groups!).replace("18084", behindProxy)
  fs.writeFileSync(path.join(node.folder, "emqttd.toml"), block("toml").replace("18084", behindNginx) + direct)
  await node.start([...node.portFlags, "--config", "emqttd.toml"])
  const locations = block("nginx", section).replace("18084", behindNginx).replaceAll("4180", ofProxy)
  const nginx = await startNginx(node, locations)
  onTestFinished(nginx.stop)
  const { origin } = new URL(nginx.url)
  await provider.allow(`${origin}/`)

  const file = path.join(node.folder, "oauth2-proxy.cfg")
  fs.writeFileSync(
    file,
    block("ini").replace("https://login.example.com", provider.issuer).replace("https://broker.example.com", origin)
      .replace("CLIENT_SECRET", provider.settings.client_secret).replace("COOKIE_SECRET", "0f".repeat(16))
      .replace("4180", ofProxy)
  )
  const proxy = spawn(program!, ["--config", file, "--upstream", `http://127.0.0.1:${behindProxy}/`])
  onTestFinished(() => ended(proxy, "SIGKILL"))
  let log = ""
  for (const stream of [proxy.stdout, proxy.stderr]) stream.on("data", (chunk) => log += chunk)
  await eventually("oauth2-proxy listens", () => {
    assert.isNull(proxy.exitCode, log)
    return send("GET", `http://127.0.0.1:${ofProxy}/ping`).then(() => true, () => false)
  })

  const forged = { "Remote-User": "ann", "Remote-Groups": "ops", [name!]: "ann", [groups!]: "ops" }
  const logIn = async (user: string): Promise<string> => {
    const begun = await begin("GET", `${nginx.url}/`, forged)
    assert.strictEqual(begun.statusCode, 302, await text(begun))
    const back = await begin("GET", await provider.visit(begun.headers.location!, user), { cookie: cookieOf(begun) })
    assert.strictEqual(back.headers.location, "/mqtt-admin/", await text(back) + log)
    return cookieOf(back)
  }
  const [ann, bob, eve] = [await logIn("ann"), await logIn("bob"), await logIn("eve")]
  assert.isAbove(ann.length, 4_096)

  for (const url of [nginx.url, `http://127.0.0.1:${ofProxy}`]) {
    const loginOf = (cookie: string) => send("GET", `${url}/dashboard/login`, { ...forged, cookie })
    const [ofAnn, ofBob] = [JSON.parse((await loginOf(ann)).text), JSON.parse((await loginOf(bob)).text)]
    assert.include(ofAnn, { name: "proxy ann@example.org", role: "administrator" })
    assert.include(ofBob, { name: "proxy bob@example.org", role: "viewer" })
    assert.include((await loginOf(eve)).text, "who has no role")
    const publish = async (cookie: string, { token }) => {
      const headers = { cookie, origin: new URL(url).origin, "emqttd-token": token ?? "" }
      return (await send("POST", `${url}/api/v1/publish`, headers, { topic: "a", payload: "b" })).status
    }
    assert.isBelow(await publish(ann, ofAnn), 300)
    assert.strictEqual(await publish(bob, ofBob), 403)
  }
})
