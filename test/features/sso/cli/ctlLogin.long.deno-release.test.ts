// `emqttd ctl login` as a process, against a real provider and a node with two workers. Chromium confirms the login.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import { createServer } from "node:http"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { missingHeader } from "../../../../src/manage/server/jointResponse.ts"
import { FreshNode } from "../../../dashboard/FreshNode.ts"
import { chromiumMissing, startBrowser } from "../../../dashboard/startBrowser.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { OidcProvider } from "../../../support/OidcProvider.ts"
import { certificates, opensslMissing } from "../../../support/certificates.ts"
import { EmqttdProcess } from "../../../cli/EmqttdProcess.ts"

describe.skipIf(opensslMissing !== undefined)("ctl login", () => {
  let provider: OidcProvider
  let node: FreshNode
  let ca = ""

  beforeAll(async () => {
    node = await FreshNode.make()
    const { certificate, key } = certificates().pair("server")
    const tls = { cert: certificate + certificates().text("ca.crt"), key }
    ca = certificates().file("ca.crt")
    provider = await OidcProvider.start({ tls })
    const sso = Object.entries({ ...provider.settings, ca }).flatMap(([key, value]) => ["--set", `sso.${key}=${value}`])
    await node.start([...node.portFlags, "--workers", "2", ...sso])
    // The first request loads the API, which can take longer than ctl waits.
    await (await fetch(`${node.url}/ctl/login`)).text()
    await eventually("both workers respond", () => node.ask("log", "audit").then(() => true, () => false))
    const { secret } = JSON.parse(await node.ask("keys", "add", "first", "--json"))
    const headers = { authorization: `Basic ${btoa(`first:${secret}`)}` }
    await eventually("the workers respond together", async () => {
      const response = await fetch(`${node.url}/api/v1/listeners`, { headers })
      await response.text()
      return response.ok && !response.headers.has(missingHeader)
    })
  })
  afterAll(() => Promise.all([node.remove(), provider.stop()]))

  /** One person's commands and files. */
  const shell = (name: string) => {
    const folder = path.join(node.folder, name, "emqttd", "logins")
    const start = (...args: ReadonlyArray<string>) => {
      const environment = { XDG_STATE_HOME: path.join(node.folder, name), EMQTTD_CTL_URL: node.url }
      const command = new EmqttdProcess(["ctl", ...args], { environment })
      onTestFinished(() => command.kill())
      return command
    }
    const files = () =>
      fs.readdirSync(folder).filter((one) => one.endsWith(".json")).map((one) => path.join(folder, one))
    const stored = () => JSON.parse(fs.readFileSync(files()[0]!, "utf8"))
    return {
      folder,
      start,
      files,
      stored,
      run: (...args: ReadonlyArray<string>) => start(...args).ended,
      change: (changes: object) => fs.writeFileSync(files()[0]!, JSON.stringify({ ...stored(), ...changes })),
      logIn: async (confirm = (link: string): Promise<unknown> => provider.visit(link, name)) => {
        const command = start("login", "--provider-cacert", ca)
        await confirm((await command.told(/(https:\S+)\s+The code/))[1]!)
        return command.ended
      }
    }
  }
  const refreshes = () => provider.grants.filter((one) => one === "refresh_token").length

  it("stores a login that a browser has confirmed, for one URL, until the logout", async (context) => {
    context.skip(chromiumMissing !== undefined, chromiumMissing)
    const [ann, browser] = [shell("ann"), await startBrowser()]
    onTestFinished(() => browser.close())
    assert.match((await ann.run("status")).stderr, /needs credentials.*emqttd ctl login/)
    const login = await ann.logIn(async (link) => {
      const page = await browser.newPage({ ignoreHTTPSErrors: true })
      page.setDefaultTimeout(90_000)
      await page.goto(link)
      await page.getByRole("button", { name: "Continue" }).click()
      await page.getByLabel("User").fill("ann")
      await page.getByRole("button", { name: "Sign in" }).click()
      await page.getByText("The device is logged in").waitFor()
    })
    assert.deepStrictEqual(
      [login.code, login.stdout],
      [0, `Logged in to ${node.url} as ann (administrator).\n`],
      login.stderr
    )
    const { access_token, refresh_token } = ann.stored()
    for (const token of [access_token, refresh_token]) assert.notInclude(login.stderr, token)
    assert.deepStrictEqual([ann.folder, ann.files()[0]!].map((one) => fs.statSync(one).mode & 0o777), [0o700, 0o600])

    // Both workers carry this out, and name the person.
    assert.deepInclude(await ann.run("listeners", "stop", "tcp"), { stderr: "", code: 0 })
    assert.lengthOf((await node.ask("log", "audit")).match(/person ann/g) ?? [], 2)
    assert.match((await ann.run("status", "--key", "wrong:key")).stderr, /name or the password is wrong/)

    const [port, seen] = [await freePort(), [] as Array<string | undefined>]
    const other = createServer(({ headers }, response) => {
      seen.push(headers.authorization)
      response.writeHead(401).end()
    }).listen(port, "127.0.0.1")
    onTestFinished(() => void other.close())
    await ann.run("status", "--url", `http://127.0.0.1:${port}`)
    assert.deepStrictEqual(seen, [undefined])

    const kept = fs.readFileSync(ann.files()[0]!)
    const [file = ""] = ann.files()
    assert.deepStrictEqual(JSON.parse((await ann.run("logout", "--json")).stdout), {
      url: node.url,
      deleted: true,
      revoked: true
    })
    assert.isEmpty(ann.files())
    fs.writeFileSync(file, kept)
    ann.change({ refresh_at: 0 })
    const copy = await ann.run("status")
    assert.deepStrictEqual([copy.code, /the login has ended: .*invalid_grant.*ctl login/.test(copy.stderr)], [1, true])
  })

  it("refreshes once for commands that run at the same time, and stores nothing for a person without a role", async () => {
    const [bob, eve] = [shell("bob"), shell("eve")]
    const [accepted, refused] = await Promise.all([bob.logIn(), eve.logIn()])
    assert.strictEqual(accepted.code, 0, accepted.stderr)
    assert.deepStrictEqual([refused.code, /"eve" has no role/.test(refused.stderr), eve.files()], [1, true, []])

    // The provider holds the first refresh until the other command has opened the lock too.
    bob.change({ refresh_at: 0 })
    const before = refreshes()
    const commands = [bob.start("users", "list"), bob.start("users", "list")]
    const hasLock = ({ pid }: EmqttdProcess) =>
      fs.readdirSync(`/proc/${pid}/fd`).some((one) => {
        try {
          return fs.readlinkSync(`/proc/${pid}/fd/${one}`).endsWith(".lock")
        } catch {
          return false
        }
      })
    const bothWait = process.platform === "linux" ? eventually("both wait", () => commands.every(hasLock)) : undefined
    provider.gate = () => bothWait
    for (const { ended } of commands) assert.deepInclude(await ended, { code: 0, stderr: "" })
    provider.gate = undefined
    assert.strictEqual(refreshes() - before, 1)

    // The node refuses a token that looks fresh by this machine's clock.
    bob.change({ access_token: "expired" })
    assert.deepInclude(await bob.run("users", "list"), { code: 0, stderr: "" })
    assert.strictEqual(refreshes() - before, 2)

    bob.change({ refresh_at: 0 })
    provider.isDown = true
    onTestFinished(() => void (provider.isDown = false))
    const down = await bob.run("users", "list")
    assert.deepStrictEqual([down.code, /has the status 503/.test(down.stderr)], [69, true], down.stderr)
    const logout = await bob.run("logout")
    assert.deepStrictEqual([/would still work/.test(logout.stderr), bob.files()], [true, []])
  })

  it("explains an unknown CA, and a missing URL", async () => {
    const { code, stderr } = await shell("zoe").run("login")
    assert.deepStrictEqual([code, /--provider-cacert/.test(stderr)], [69, true], stderr)
    const local = await shell("zoe").run("login", "--data", path.join(node.folder, "data"))
    assert.deepStrictEqual([local.code, /needs --url/.test(local.stderr)], [2, true])
  })
})
