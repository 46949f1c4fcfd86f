// `emqttd ctl cluster invite` with real processes: the restart of a single node, and two machines as network namespaces.
import { execFileSync, spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { afterEach, assert, describe, it } from "vitest"
import { EmqttdProcess } from "../cli/EmqttdProcess.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { skipUnless } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { isReleaseCheck, releaseOnly } from "../support/releaseCheck.ts"
import { TestClient } from "../support/TestClient.ts"

const cleanUps: Array<() => unknown> = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp()
})

/** A folder in which the program runs. `within` enters a network namespace. */
const machine = (within: ReadonlyArray<string> = []) => {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-invite-"))
  cleanUps.push(() => fs.rmSync(cwd, { recursive: true, force: true }))
  const begin = (...args: ReadonlyArray<string>) => {
    const child = new EmqttdProcess(args, { cwd, within })
    cleanUps.push(() => stop(child))
    return child
  }
  return {
    cwd,
    run: (...args: ReadonlyArray<string>) => begin(...args).ended,
    start: async (...args: ReadonlyArray<string>) => {
      const child = begin(...args)
      await child.told(args.includes("--workers") ? /all workers are ready/ : / is ready/)
      return child
    }
  }
}

const stop = (child: EmqttdProcess) => {
  child.signal("SIGTERM")
  return child.ended
}

/** Lets a shell read the printed line, and returns its arguments. */
const pasted = (line: string) =>
  execFileSync("sh", ["-c", `printf '%s\\n' ${line}`], { encoding: "utf8" }).trim().split("\n").slice(1)

const localNode = async (...flags: ReadonlyArray<string>) => {
  const { cwd, start } = machine()
  const [port, listen] = [await freePort(), `127.0.0.1:${await freePort(2)}`]
  return {
    cwd,
    port,
    listen,
    start: (...more: ReadonlyArray<string>) =>
      start("--host", "127.0.0.1", "--port", `${port}`, "--set", "listeners.ws.enabled=false", ...flags, ...more),
    ctl: (...words: ReadonlyArray<string>) => runInProcess(["ctl", ...words, "--data", path.join(cwd, "data")]),
    connect: async (options: object) => (await TestClient.open(port, 4, "tcp")).connect(options)
  }
}

for (const workers of isReleaseCheck ? [1, 2] : [1]) {
  it(`keeps sessions and messages through the restart and the join, with ${workers} processes each`, async () => {
    const flags = workers > 1 ? ["--workers", `${workers}`] : []
    const httpPort = await freePort()
    const http = ["--set", "http.enabled=true", "--set", `http.port=${httpPort}`]
    const [first, second] = [await localNode(...flags, ...http), await localNode(...flags)]
    const inviter = await first.start()
    const clientIds = ["a", "b", "c", "d"]
    for (const clientId of clientIds) {
      const client = await first.connect({ clientId, clean: false })
      await client.subscribe("news", 1)
      await client.disconnect()
    }
    if (workers > 1) await stop(await second.start())
    const publisher = await first.connect({ will: { topic: "news", payload: "will", qos: 1 } })
    const taken = await first.ctl("cluster", "invite", "--listen", `127.0.0.1:${first.port}`)
    assert.match(taken.stderr, /cluster port: .*--listen/)
    assert.equal(taken.code, 1)
    await publisher.publish("news", "before", { qos: 1 })

    const invited = await first.ctl("cluster", "invite", "--listen", first.listen)
    assert.include(invited.stderr, "clients will reconnect")
    assert.match((await first.ctl("log", "audit")).stdout, /restarts to open its cluster port[^]*invitation made/)
    const joiner = await second.start(...pasted(invited.stdout), "--cluster-listen", second.listen)
    await eventually("all links", async () => {
      const { members } = JSON.parse((await second.ctl("cluster", "status", "--json")).stdout)
      return members.length === 2 * workers && members.every(({ link }: { link: string }) => link !== "down")
    })
    // The status shows only the links of one worker. Links over Unix sockets belong to the former names.
    const links = () => joiner.stderr.match(/link up.*address=127/g)?.length
    await eventually("all workers", () => links() >= workers * (2 * workers - 1))
    for (const clientId of clientIds) {
      const client = await second.connect({ clientId, clean: false })
      assert.deepEqual((await client.receivePublishes(2)).map(({ payload }) => String(payload)), ["before", "will"])
      await client.disconnect()
    }
    const kept = path.join(first.cwd, "data/membership/member.json")
    await eventually("the kept peer", () => fs.readFileSync(kept, "utf8").includes(second.listen))
    assert.deepEqual(JSON.parse((await first.ctl("reload", "--json")).stdout).need_restart, [])
    assert.notInclude((await first.ctl("cluster", "invite")).stderr, "reconnect")
    const backup = path.join(first.cwd, "backup")
    assert.equal((await first.ctl("cluster", "backup", backup)).code, 0)
    const remote = path.join(first.cwd, "remote")
    const [key] = /backup:\S+/.exec((await first.ctl("keys", "add", "backup", "--role", "administrator")).stdout)
    await runInProcess(["ctl", "cluster", "backup", remote, "--url", `http://127.0.0.1:${httpPort}`, "--key", key])
    const secret = fs.readFileSync(path.join(first.cwd, "data/membership/secret"), "utf8").trim()
    const withSecret = (folder: string) =>
      fs.readdirSync(folder).filter((name) => name.endsWith(".sqlite"))
        .map((name) => fs.readFileSync(path.join(folder, name)).includes(secret))
    assert.deepEqual([withSecret(backup), withSecret(remote)], [[true, true], [false, false]])
    assert.deepEqual([(await stop(joiner)).code, (await stop(inviter)).code], [0, 0])

    // Both machines are lost, and the backup has to bring the cluster back.
    for (const node of [first, second]) {
      const data = path.join(node.cwd, "data")
      const { node: name } = JSON.parse(fs.readFileSync(path.join(data, "membership/member.json"), "utf8"))
      fs.rmSync(data, { recursive: true })
      const file = path.join(backup, `${encodeURIComponent(name).replaceAll("%40", "@")}.sqlite`)
      assert.include((await runInProcess(["store", "restore", file, "--data", data])).stdout, "membership: restored")
    }
    await first.start()
    assert.match((await first.ctl("alerts", "list")).stdout, /has not reached it since its start/)
    await (await second.start()).told(/link up.*address=127/)
  })
}

it("restarts neither with changed settings, nor unasked with a store in memory", releaseOnly, async () => {
  const node = await localNode("--set", "store.durability=memory")
  await node.start()
  const invite = (...flags: ReadonlyArray<string>) => node.ctl("cluster", "invite", "--listen", node.listen, ...flags)
  assert.match((await invite()).stderr, /in memory.*--force/)
  fs.writeFileSync(path.join(node.cwd, "emqttd.toml"), "[node]\nworkers = 2\n")
  assert.include((await invite("--force")).stderr, "node.workers was changed")
  fs.rmSync(path.join(node.cwd, "emqttd.toml"))
  assert.equal((await invite("--force")).code, 0)
})

it("serves as before if the start with the cluster port fails", releaseOnly, async () => {
  const node = await localNode()
  await node.start()
  const obstacle = path.join(node.cwd, "data/cluster-epoch")
  fs.mkdirSync(obstacle)
  assert.include(
    (await node.ctl("cluster", "invite", "--listen", node.listen)).stderr,
    "could not open its cluster port"
  )
  await (await node.connect({})).disconnect()
  fs.rmdirSync(obstacle)
  assert.equal((await node.ctl("cluster", "invite", "--listen", node.listen)).code, 0)
})

describe("two network namespaces", releaseOnly, () => {
  /** The namespace ends with the input of its first process. */
  const namespace = async () => {
    const holder = spawn("unshare", ["--net", "sh", "-c", "ip link set lo up && echo && cat"])
    cleanUps.push(() => holder.stdin.end())
    await once(holder.stdout, "data")
    const enter = ["--target", `${holder.pid}`, "--net"]
    const sh = (script: string) => execFileSync("nsenter", [...enter, "sh", "-ec", script], { encoding: "utf8" })
    return { pid: holder.pid, sh, within: ["nsenter", ...enter] }
  }

  const families = {
    IPv4: (network: number, host: number) => `10.77.${network}.${host}/24`,
    IPv6: (network: number, host: number) => `fd77:${network}::${host}/64 nodad`
  }
  for (const [family, address] of Object.entries(families)) {
    it(`join with the printed line over ${family}, and start again without flags`, async (context) => {
      skipUnless(context, spawnSync("unshare", ["--net", "true"]).status === 0, "needs the right to make namespaces")
      const spaces = [await namespace(), await namespace()]
      spaces[0].sh(`ip link add lan type veth peer name lan netns ${spaces[1].pid}`)
      for (const [index, { sh }] of spaces.entries()) {
        // Each machine has two more addresses, which the other one cannot reach.
        for (const network of [10 + index, 1, 20 + index]) sh(`ip address add ${address(network, index + 1)} dev lan`)
        sh("ip link set lan up")
      }
      const [one, two, late] = [0, 1, 1].map((index) => machine(spaces[index].within))
      const first = await one.start()
      assert.notInclude(spaces[0].sh("ss -ltn"), ":4370")
      const invite = async (...flags: ReadonlyArray<string>) =>
        pasted((await one.run("ctl", "cluster", "invite", ...flags)).stdout)
      const [line, expired] = [await invite(), await invite("--for", "1ms")]
      const second = await two.start(...line)
      const publishAcross = async (payload: string) => {
        for (const [from, to, topic] of [[one, two, "there"], [two, one, "back"]] as const) {
          let received: string | undefined
          void to.run("sub", "-h", "127.0.0.1", "-t", topic, "-C", "1").then(({ stdout }) => received = stdout)
          while (received === undefined) {
            assert.equal((await from.run("pub", "-h", "127.0.0.1", "-t", topic, "-q", "1", "-m", payload)).code, 0)
          }
          assert.equal(received, `${payload}\n`)
        }
      }
      await publishAcross("joined")

      await stop(second)
      for (
        const [args, code, reason] of [
          [line, 78, "the token was already used"],
          [expired, 78, "the token has expired"],
          [[...line.slice(0, -1), "0".repeat(64)], 78, "wrong token"],
          [line.slice(0, -2), 2, "emqttd ctl cluster invite"]
        ] as const
      ) {
        const ended = await late.run(...args)
        assert.include(ended.stderr, reason)
        assert.equal(ended.code, code)
      }
      first.kill()
      await first.ended
      assert.equal((await late.run(...line)).code, 69)

      await stop(await two.start(...line))
      for (const [index, { start }] of [one, two].entries()) {
        assert.include(/advertised=.*/.exec((await start()).stderr)?.[0], address(1, index + 1).replace(/\/.*/, ""))
      }
      await publishAcross("restarted")
    })
  }
})
