// Nodes of releases before 0.4.0 are refused. OLDER names the executable of 0.3.0, and INTERMEDIATE that of 0.4.0.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { connect as connectNow, connectAsync } from "mqtt"
import { once } from "node:events"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { type ClusterNode, NodeFarm } from "./ClusterNode.ts"
import { LinkedNode, type LinkedOptions, until } from "./LinkedNode.ts"

const way = "Upgrade all nodes to 0.4.0 first, or stop all nodes"
const nodes: Array<LinkedNode> = []
let farm: NodeFarm | undefined
afterEach(async () => {
  farm?.close()
  for (const node of nodes.splice(0)) await node.close()
})

const node = async (name: string, options: LinkedOptions = {}): Promise<LinkedNode> => {
  const made = await new LinkedNode(name, options).listen()
  nodes.push(made)
  return made
}

/** Its identity ends before the standing, as that of 0.2.0 does. */
const oldNode = async (options: LinkedOptions = {}): Promise<LinkedNode> => {
  const old = await node("old", options)
  const identify = old.links.identify.bind(old.links)
  old.links.identify = (role, socket) => ({ ...identify(role, socket), program: "0.2.0", standing: undefined })
  return old
}

const refusal = async (caller: LinkedNode, called: LinkedNode) => {
  caller.call(called)
  await until(() => caller.warnings.length > 0 && called.warnings.length > 0)
  assert.deepStrictEqual([caller.seen, called.seen], [[], []])
}

describe("a node before 0.4.0", () => {
  it.each(["old", "new"])("is refused when the %s node dials, and both logs name the way", async (dialer) => {
    const [old, young] = [await oldNode(), await node("new")]
    await (dialer === "old" ? refusal(old, young) : refusal(young, old))
    for (const { warnings } of [old, young]) {
      assert.include(warnings[0], `old runs 0.2.0, and a rolling upgrade needs 0.4.0. ${way}`)
    }
    assert.include(young.links.olderNodes.closedBecause, way)
  })

  it("is refused by its version if its handshake is complete", async () => {
    const young = await node("new")
    await refusal(await node("old", { program: "0.3.0" }), young)
    assert.include(young.links.olderNodes.closedBecause, "old runs 0.3.0")
  })

  it("keeps the previous release away while the store names it, until it returns upgraded", async () => {
    const young = await node("new")
    young.links.olderNodes.remember("old")
    const former = await node("former", { program: "0.4.0" })
    await refusal(former, young)
    for (const text of [former.warnings[0], young.links.olderNodes.closedBecause]) {
      assert.include(text, "old last ran 0.3.0")
    }
    ;(await node("old", { program: "0.4.0" })).call(young)
    await until(() => young.seen.length > 0)
    assert.isUndefined(young.links.olderNodes.closedBecause)
  })

  it("is refused with protocol 1, also without a secret", async () => {
    const versions = { lowest: 1, highest: 1 }
    const [young, local] = [await node("new"), await node("local", { secrets: [] })]
    await refusal(await node("old", { versions }), young)
    await refusal(await node("old", { versions, secrets: [] }), local)
    for (const { warnings } of [young, local]) assert.include(warnings[0], way)
  })

  it("locks no client out if it lacks the secret", async () => {
    const young = await node("new")
    await refusal(await oldNode({ secrets: ["another"] }), young)
    assert.isEmpty(young.links.olderNodes.running)
  })

  it("is reported, but locks no client out, if it starts long after this node", async () => {
    const young = await node("new")
    await refusal(await oldNode({ epoch: young.now + 3_600_000 }), young)
    const { closedBecause, running } = young.links.olderNodes
    assert.deepStrictEqual([closedBecause, running.length], [undefined, 1])
  })

  it("counts no longer once it is upgraded", async () => {
    const young = await node("new")
    await refusal(await oldNode(), young)
    ;(await node("old")).call(young)
    await until(() => young.seen.length > 0)
    assert.isUndefined(young.links.olderNodes.closedBecause)
  })
})

const connect = ({ port }: ClusterNode) =>
  connectAsync({ host: "127.0.0.1", port, reconnectPeriod: 0 }, undefined, false)
const isServed = (at: ClusterNode) => connect(at).then((client) => client.endAsync().then(() => true), () => false)
const args = ["--set", "cluster.secret=s3cret"]

/** The node refuses clients and says why, until the remedy. */
const isClosedUntil = async (young: ClusterNode, remedy: () => Promise<unknown>, why = way) => {
  await young.logged("cluster: clients are refused", why)
  assert.isFalse(await isServed(young))
  assert.include((await young.ctlInProcess("cluster", "status")).stdout, why)
  await eventually("an alert", async () => (await young.ctlInProcess("alerts", "list")).stdout.includes(why))
  await remedy()
  await eventually("clients are served", () => isServed(young))
}

const [older, intermediate, former] = [process.env["OLDER"], process.env["INTERMEDIATE"], process.env["FORMER"]]

describe("a new node beside an old one", () => {
  it("disconnects and refuses its clients while the old node runs", async () => {
    farm = new NodeFarm()
    const young = await farm.start("new@test", ...args)
    const client = await connect(young)
    const old = (await oldNode({ epoch: 1 })).live()
    old.links.dialer.add([{ host: "127.0.0.1", port: Number(young.address.split(":")[1]) }], old.now)
    await until(() => !client.connected)
    await isClosedUntil(young, () => old.close())
  })

  for (const dialer of ["old", "new"]) {
    it(`does so with the executable OLDER when the ${dialer} node dials`, onlyIf(older !== undefined), async () => {
      const nodes = farm = new NodeFarm()
      const start = (name: string, ...more: ReadonlyArray<string>) => {
        nodes.executable = name === "old" ? older : undefined
        return nodes.start(`${name}@test`, ...args, ...more)
      }
      const first = await start(dialer === "old" ? "new" : "old")
      const second = await start(dialer, "--cluster", first.address)
      const [old, young] = dialer === "old" ? [second, first] : [first, second]
      await old.process.told(new RegExp(way))
      assert.isTrue(await isServed(old))
      await isClosedUntil(young, () => old.kill())
    })
  }
})

describe("a cluster that has had a member of 0.3.0", () => {
  const withReleases = {
    ...onlyIf(older !== undefined && intermediate !== undefined && former !== undefined),
    timeout: 90_000
  }
  const current = undefined
  const running = new Map<string, ClusterNode>()

  const stop = async (name: string) => {
    running.get(name)?.process.signal("SIGTERM")
    await running.get(name)?.process.ended
    running.delete(name)
  }
  /** Stops the node first, if it runs. */
  const start = async (name: string, executable: string | undefined) => {
    await stop(name)
    farm.executable = executable
    const peers = [...running.values()].flatMap(({ address }) => ["--cluster", address])
    running.set(name, await farm.start(`${name}@t`, ...args, ...peers))
    return running.get(name)
  }
  const allLinked = async () => {
    for (const one of running.values()) {
      for (const name of running.keys()) if (one !== running.get(name)) await one.linkedTo(name)
    }
  }
  const resumes = async (name: string): Promise<boolean> => {
    const { port } = running.get(name)
    const client = connectNow({ host: "127.0.0.1", port, clientId: "meter", clean: false, reconnectPeriod: 0 })
    const [{ sessionPresent }] = await once(client, "connect")
    await client.endAsync()
    return sessionPresent
  }
  /** The node a has the session. */
  const begin = async (executables: Record<string, string | undefined>) => {
    farm = new NodeFarm()
    running.clear()
    for (const [name, executable] of Object.entries(executables)) await start(name, executable)
    await allLinked()
    assert.isFalse(await resumes("a"))
  }
  const removeC = (at: string) =>
    eventually("c is removed", async () => (await running.get(at).ctl("cluster", "remove", "c@t")).code === 0)
  const findsSession = async () => {
    await allLinked()
    await running.get("b").logged("cluster: the nodes find sessions in the index", "")
    await eventually("clients are served", () => isServed(running.get("a")))
    for (const name of ["b", "a"]) assert.isTrue(await resumes(name), name)
  }

  it("upgrades node by node through each release, and keeps a session that moves", withReleases, async () => {
    await begin({ a: older, b: older, c: older })
    for (const executable of [intermediate, former, current]) {
      for (const name of "abc") {
        await start(name, executable)
        await allLinked()
        for (const at of "cab") assert.isTrue(await resumes(at), `on ${at} after the upgrade of ${name}`)
      }
    }
    for (const one of farm.nodes) assert.strictEqual(one.count("cluster: clients are refused", ""), 0)
  })

  it.each(["upgraded", "removed"])("refuses the upgrade until a stopped one is %s", withReleases, async (remedy) => {
    await begin({ a: intermediate, b: intermediate, c: older })
    await stop("c")
    const a = await start("a", current)
    await running.get("b").logged("cluster: refused by a node", "c@t last ran 0.3.0")
    assert.isTrue(await isServed(running.get("b")))
    assert.strictEqual(a.count("cluster: link up", ""), 0)
    const remove = () => removeC("b").then(() => removeC("a"))
    await isClosedUntil(a, remedy === "removed" ? remove : () => start("c", intermediate), "c@t last ran 0.3.0")
    await findsSession()
    assert.isTrue(await isServed(await start("a", current)))
  })

  it(
    "refuses the upgrade while it runs, and opens after a start of all nodes with this release",
    withReleases,
    async () => {
      await begin({ a: intermediate, b: intermediate, c: older })
      assert.isFalse(await isServed(await start("a", current)))
      await running.get("c").logged("cluster: refused by a node", way)
      for (const name of "bc") assert.isTrue(await isServed(running.get(name)))
      for (const name of "abc") await stop(name)
      for (const name of "abc") await start(name, current)
      await allLinked()
      for (const name of "bca") assert.isTrue(await resumes(name), name)
    }
  )

  it("closes the new node while a node of 0.4.0 has taken such a member", withReleases, async () => {
    await begin({ a: current, b: intermediate })
    await (await start("c", older)).linkedTo("b")
    await stop("c")
    const a = running.get("a")
    await eventually("only the report is left", async () => {
      const { refused } = JSON.parse((await a.ctlInProcess("cluster", "status", "--json")).stdout)
      return refused.length === 1 && refused[0].reason.includes("b@t knows a member of 0.3.0")
    })
    assert.isFalse(await isServed(a))
    await removeC("b")
    // Until gossip brings the removal, sessions on a wait for the return of c.
    await a.logged("cluster: member has left", "node=c@t")
    await findsSession()
  })
})
